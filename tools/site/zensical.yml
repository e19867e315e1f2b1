# `make site` copies this file to build/site, and appends the navigation from docs/README.md.
site_name: OneZone
docs_dir: source
site_dir: html
use_directory_urls: false
extra_css: [site.css]
validation: {invalid_links: true, invalid_link_anchors: true}
theme:
  font: false # The default fonts come from another host.
  logo: logo.svg
  favicon: logo.svg
  features: [content.code.copy, navigation.footer, navigation.prune, navigation.sections, navigation.tabs, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: lucide/sun, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: lucide/moon, name: Switch to light mode}
markdown_extensions:
  - tools.site.commonmark:CommonMark
  - attr_list # CommonMark passes anchors as attributes.
  - toc: {permalink: true}

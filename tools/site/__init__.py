"""Builds the manual as a static site with Zensical. Begin with ``build``.

The pages are written for GitHub. The site has the repository's layout, so relative links work in
both places.

build        runs the steps below and Zensical, which checks links and anchors
navigation   reads the site's navigation from docs/README.md
sources      collects the pages, and makes a page of each file or folder that they link to
search       replaces the ranking of Zensical's search
commonmark   makes Zensical read Markdown as GitHub does
screenshots  takes the manual's pictures of the console; not a step of the build
"""

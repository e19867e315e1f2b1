{{/*
The operator's check of `allowed`, for upgrade-check.yaml. Both evaluate the rules of files/allowed.yaml, and
tests/apiserver/test_helm_upgrade.py compares their results. spec.config is left out: a zone whose configuration is
refused is still managed.

The templates that yield uses write YAML list items of the form [key of `allowed`, entry].
*/}}

{{/* An image without tag and digest. */}}
{{- define "onezone-operator.repository" -}}
{{- regexReplaceAll ":[^/]*$" (splitList "@" . | first) "" -}}
{{- end }}

{{/* Sets .values to the values at a path. Call with (dict "root" … "keys" …). */}}
{{- define "onezone-operator.find" -}}
{{- $nodes := list .root }}
{{- range $key := .keys }}
{{- $parents := $nodes }}
{{- $nodes = list }}
{{- range $parents }}
{{- $child := index . $key }}
{{- if kindIs "slice" $child }}
{{- $nodes = concat $nodes $child }}
{{- else if not (kindIs "invalid" $child) }}
{{- $nodes = append $nodes $child }}
{{- end }}
{{- end }}
{{- end }}
{{- $_ := set . "values" $nodes }}
{{- end }}

{{/*
Sets .entries, as FORMS of reconcile/allowed_fields.py does. The last three forms are for fixtures.
Call with (dict "form" … "value" … "other" … "namespace" … "name" <of the object in the zone> "image" <default image>).
*/}}
{{- define "onezone-operator.form" -}}
{{- $entries := list }}
{{- if eq .form "text" }}
{{- $entries = list .value }}
{{- else if eq .form "textIfOther" }}
{{- if .other }}{{ $entries = list .value }}{{ end }}
{{- else if eq .form "commaList" }}
{{- $entries = .value | nospace | splitList "," | compact }}
{{- else if eq .form "keys" }}
{{- $entries = keys .value | sortAlpha }}
{{- else if eq .form "pairs" }}
{{- range $key, $value := .value }}{{ $entries = append $entries (printf "%s=%s" $key $value) }}{{ end }}
{{- else if eq .form "hostAlias" }}
{{- range .value.hostnames }}{{ $entries = append $entries (printf "%s=%s" . $.value.ip) }}{{ end }}
{{- else if eq .form "otherImage" }}
{{- if ne (include "onezone-operator.repository" .value) (include "onezone-operator.repository" .image) }}{{ $entries = list .value }}{{ end }}
{{- else if eq .form "otherNamespace" }}
{{- $entries = without (list .value) .namespace }}
{{- else if eq .form "inNamespace" }}
{{- $entries = list (printf "%s/%s" .namespace .value) }}
{{- else if eq .form "issuer" }}
{{- $entries = list (printf "%s/%s" .value.kind .value.name) }}
{{- else if eq .form "address" }}
{{- $entries = list (printf (ternary "[%s]:%d" "%s:%d" (contains ":" .value.host)) .value.host (int .value.port)) }}
{{- else if eq .form "toleration" }}
{{- $entries = list (.value.key | default "*") }}
{{- else if has .form (list "bucket" "location") }}
{{- $store := regexReplaceAll "/+$" (.other | default "https://s3.amazonaws.com") "" }}
{{- if eq .form "bucket" }}
{{- $entries = list (printf "%s/%s" $store .value) }}
{{- else if hasPrefix "s3://" .value }}
{{- $entries = list (printf "%s/%s" $store (index (splitList "/" .value) 2)) }}
{{- end }}
{{- else if eq .form "tokenService" }}
{{- $entries = list (regexReplaceAll "/+$" (coalesce .value.stsEndpoint .other "https://sts.amazonaws.com") "") }}
{{- else if eq .form "publicUrl" }}
{{- $entries = list (regexReplaceAll "(?s)^(https?://)(?:[^/?#]*@)?([^?#;]*).*" .value "${1}${2}") }}
{{- else if eq .form "objectName" }}
{{- $entries = list .name }}
{{- else if eq .form "nameIfOneadmin" }}
{{- if eq .value "oneadmin" }}{{ $entries = list .name }}{{ end }}
{{- else }}
{{- fail (printf "files/allowed.yaml has the unknown form %s" .form) }}
{{- end }}
{{- $_ := set . "entries" $entries }}
{{- end }}

{{/* The uses of a resource. Call with (dict "resource" … "rules" <its kind's entry in files/allowed.yaml> "image" <default image>). */}}
{{- define "onezone-operator.uses" -}}
{{- range $rule := .rules.fields }}
{{- $found := dict "root" $.resource "keys" $rule.keys }}
{{- $_ := include "onezone-operator.find" $found }}
{{- range $found.values }}
{{- $call := dict "form" $rule.form "value" . "namespace" $.resource.metadata.namespace "name" (($.resource.spec).name | default $.resource.metadata.name) "image" $.image }}
{{- with $rule.other }}
{{- $other := dict "root" $.resource "keys" . }}
{{- $_ := include "onezone-operator.find" $other }}
{{- $_ = set $call "other" (first $other.values) }}
{{- end }}
{{- $_ := include "onezone-operator.form" $call }}
{{- range $call.entries }}
- [{{ $rule.list }}, {{ toJson . }}]
{{- end }}
{{- end }}
{{- end }}
{{- if eq .resource.kind "OneZone" }}
{{- include "onezone-operator.sshUses" .resource.metadata }}
{{- else }}
{{- include "onezone-operator.attributeUses" (dict "prefix" "" "given" .resource.spec.attributes "rules" .rules "kind" .resource.kind) }}
{{- range .resource.spec.addressRanges }}
{{- include "onezone-operator.attributeUses" (dict "prefix" "AR/" "given" .attributes "rules" $.rules "kind" $.resource.kind) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The use of a foreign SSH Secret, which no field names. Call with a OneZone's metadata. */}}
{{- define "onezone-operator.sshUses" -}}
{{- with (lookup "v1" "Secret" .namespace (printf "%s-ssh" .name)).metadata }}
{{- $own := and (not .ownerReferences) (eq (dig "labels" "onezone.dev/zone" "" .) $.name) }}
{{- range .ownerReferences }}
{{- $own = or $own (eq .uid $.uid) }}
{{- end }}
{{- if not $own }}
- [secrets, {{ toJson .name }}]
{{- end }}
{{- end }}
{{- end }}

{{/* The uses of attributes, as in fixtures/privileges.py. Call with (dict "given" … "prefix" … "kind" … "rules" …). */}}
{{- define "onezone-operator.attributeUses" -}}
{{- range $name, $given := .given }}
{{- $path := print $.prefix (upper $name) }}
{{- range $value := ternary $given (list $given) (kindIs "slice" $given) | default (list "") }}
{{- $words := list }}
{{- if kindIs "bool" $value }}
{{- $words = list (ternary "YES" "NO" $value) }}
{{- else if not (kindIs "map" $value) }}
{{- range regexSplit "[\\s,;]+" (regexReplaceAll ":/([^/]|$)" (toString $value) " /${1}") -1 | compact | default (list "") }}
{{- $words = append $words (ternary (clean .) . (hasPrefix "/" .)) }}
{{- end }}
{{- else if kindIs "map" $value.secretKeyRef }}
{{- $words = list "(secret)" }}
- [secrets, {{ toJson $value.secretKeyRef.name }}]
{{- else }}
{{- include "onezone-operator.attributeUses" (dict "prefix" (print $path "/") "given" $value "rules" $.rules "kind" $.kind) }}
{{- end }}
{{- range $words }}
{{- $entry := printf "%s=%s" $path . }}
{{- if has $path $.rules.hostLists }}
{{- if . }}
- [hosts, {{ toJson . }}]
{{- end }}
{{- else if regexMatch $.rules.harmless $entry }}
{{- else if or (regexMatch $.rules.privileged $path) (regexMatch $.rules.privileged (trimPrefix "USER_INPUTS/" $path)) }}
- [attributes, {{ printf "%s/%s" $.kind $entry | toJson }}]
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* "true" if a name matches one of the shell patterns. Call with (dict "name" … "patterns" …). */}}
{{- define "onezone-operator.matches" -}}
{{- $found := false -}}
{{- range .patterns -}}
{{- $regex := regexQuoteMeta . | replace `\*` ".*" | replace `\?` "." -}}
{{- $regex = regexReplaceAll `\\\[(.+?)\\\]` $regex "[${1}]" | replace "[!" "[^" -}}
{{- $found = or $found (eq . $.name) (regexMatch (printf "(?s)^%s$" $regex) $.name) -}}
{{- end -}}
{{- if $found }}true{{ end -}}
{{- end }}

{{/*
One line for each reason why an operator does not manage a OneZone or a fixture.
Call with (dict "resource" … "rules" <files/allowed.yaml> "env" <the operator's variables>).
*/}}
{{- define "onezone-operator.unmanaged" -}}
{{- $namespace := .resource.metadata.namespace }}
{{- $who := printf "%s/%s" $namespace .resource.metadata.name }}
{{- if ne .resource.kind "OneZone" }}{{ $who = printf "%s %s" .resource.kind $who }}{{ end }}
{{- $watched := .env.ONEZONE_NAMESPACES | default "" | nospace | splitList "," | compact }}
{{- if and (eq .resource.kind "OneZone") $watched (not (has $namespace $watched)) }}
  {{ $who }}: add {{ quote $namespace }} to watchNamespaces, which is {{ toJson $watched }}; ["*"] is all namespaces
{{- end }}
{{- /* An installed operator without this variable allows everything. */}}
{{- with .env.ONEZONE_ALLOWED }}
{{- $allowed := fromJson . }}
{{- range include "onezone-operator.uses" (dict "resource" $.resource "rules" (index $.rules $.resource.kind) "image" $.env.ONEZONE_ONED_IMAGE) | fromYamlArray | uniq }}
{{- /* An operator does not check a list that is newer than itself. */}}
{{- if and (hasKey $allowed (first .)) (not (include "onezone-operator.matches" (dict "name" (last .) "patterns" (index $allowed (first .))))) }}
  {{ $who }}: add {{ quote (last .) }} to allowed.{{ first . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The environment variables of the operator's Deployment, as JSON. */}}
{{- define "onezone-operator.environment" -}}
{{- $env := dict -}}
{{- range .spec.template.spec.containers -}}
{{- if eq .name "operator" -}}
{{- range .env }}{{ $_ := set $env .name .value }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toJson $env -}}
{{- end }}

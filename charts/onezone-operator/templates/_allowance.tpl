{{/*
The operator's check of `allowed` (reconcile/allowlist.py), for upgrade-check.yaml. tests/apiserver/test_helm_upgrade.py
compares the two. spec.config is left out: a zone whose configuration is refused is still managed.
*/}}

{{/* An image without tag and digest. */}}
{{- define "onezone-operator.repository" -}}
{{- regexReplaceAll ":[^/]*$" (splitList "@" . | first) "" -}}
{{- end }}

{{/* What a OneZone names, as a YAML list of [key of `allowed`, name]. Call with (dict "zone" … "image" <default image>). */}}
{{- define "onezone-operator.uses" -}}
{{- $spec := .zone.spec | default dict }}
{{- if and $spec.image (ne (include "onezone-operator.repository" $spec.image) (include "onezone-operator.repository" .image)) }}
- [images, {{ toJson $spec.image }}]
{{- end }}
{{- range concat ($spec.imagePullSecrets | default list) (list $spec.credentialsSecretRef ($spec.tls).secretRef ($spec.ldap).secretRef ($spec.oidc).secretRef ($spec.federation).tokenSecretRef ($spec.outbound).caSecretRef) | compact }}
- [secrets, {{ toJson .name }}]
{{- end }}
{{- with ($spec.outbound).proxy }}
- [proxies, {{ toJson . }}]
{{- end }}
{{- with ($spec.oidc).issuer }}
- [oidcIssuers, {{ toJson . }}]
{{- end }}
{{- with ($spec.hooks).configMapRef }}
- [configMaps, {{ toJson .name }}]
{{- end }}
{{- with ($spec.tls).issuerRef }}
- [issuers, {{ printf "%s/%s" .kind .name | toJson }}]
{{- range concat ($spec.tls.dnsNames | default list) ($spec.tls.ipAddresses | default list) }}
- [certificateNames, {{ toJson . }}]
{{- end }}
{{- end }}
{{- with $spec.endpoint }}
{{- range concat (list .loadBalancerIP (.metallb).pool) ((.metallb).address | default "" | nospace | splitList ",") | compact }}
- [addresses, {{ toJson . }}]
{{- end }}
{{- range $key, $value := .annotations }}
- [serviceAnnotations, {{ printf "%s=%s" $key $value | toJson }}]
{{- end }}
{{- end }}
{{- with ($spec.console).ingress }}
- [ingressHosts, {{ toJson .host }}]
{{- with .className }}
- [ingressClasses, {{ toJson . }}]
{{- end }}
{{- with .tlsSecretRef }}
- [secrets, {{ toJson .name }}]
{{- end }}
{{- range $key, $value := .annotations }}
- [ingressAnnotations, {{ printf "%s=%s" $key $value | toJson }}]
{{- end }}
{{- end }}
{{- include "onezone-operator.podUses" .zone }}
{{- with ($spec.bootstrap).import }}
{{- range list .oneKeySecretRef .onedConfSecretRef (.mysql).passwordSecretRef (.mysql).caSecretRef | compact }}
- [secrets, {{ toJson .name }}]
{{- end }}
{{- with .mysql }}
- [databases, {{ printf (ternary "[%s]:%d" "%s:%d" (contains ":" .host)) .host (int .port) | toJson }}]
{{- end }}
{{- end }}
{{- range list $spec.backup $spec.archive $spec.standby ($spec.bootstrap).import ($spec.bootstrap).restore | compact }}
{{- $store := regexReplaceAll "/+$" (((.storage).s3).endpoint | default "https://s3.amazonaws.com") "" }}
{{- with (.storage).volume }}
- [persistentVolumeClaims, {{ toJson .claimName }}]
{{- end }}
{{- with (.storage).s3 }}
- [buckets, {{ printf "%s/%s" $store .bucket | toJson }}]
{{- if hasKey . "webIdentity" }}
- [tokenServices, {{ regexReplaceAll "/+$" (coalesce .webIdentity.stsEndpoint .endpoint "https://sts.amazonaws.com") "" | toJson }}]
{{- if .webIdentity.roleArn }}
- [roles, {{ printf "%s/%s" $.zone.metadata.namespace .webIdentity.roleArn | toJson }}]
- [tokenAudiences, {{ toJson .webIdentity.audience }}]
{{- end }}
{{- end }}
{{- range list .credentialsSecretRef .caSecretRef | compact }}
- [secrets, {{ toJson .name }}]
{{- end }}
{{- end }}
{{- if hasPrefix "s3://" (.location | default "") }}
- [buckets, {{ printf "%s/%s" $store (index (splitList "/" .location) 2) | toJson }}]
{{- end }}
{{- end }}
{{- $zone := .zone.metadata }}
{{- with (lookup "v1" "Secret" $zone.namespace (printf "%s-ssh" $zone.name)).metadata }}
{{- $own := and (not .ownerReferences) (eq (dig "labels" "onezone.dev/zone" "" .) $zone.name) }}
{{- range .ownerReferences }}
{{- $own = or $own (eq .uid $zone.uid) }}
{{- end }}
{{- if not $own }}
- [secrets, {{ toJson .name }}]
{{- end }}
{{- end }}
{{- end }}

{{/* The same for spec.pods and spec.scheduling (reconcile/pod_rules.py). Call with the OneZone. */}}
{{- define "onezone-operator.podUses" -}}
{{- $pods := (.spec).pods | default dict }}
{{- $scheduling := (.spec).scheduling | default dict }}
{{- range $list, $entries := dict "podLabels" $pods.labels "podAnnotations" $pods.annotations "serviceAccountAnnotations" $pods.serviceAccountAnnotations }}
{{- range $key, $value := $entries }}
- [{{ $list }}, {{ printf "%s=%s" $key $value | toJson }}]
{{- if eq $list "podLabels" }}
{{- else if has $key (list "eks.amazonaws.com/role-arn" "iam.amazonaws.com/role") }}
- [roles, {{ printf "%s/%s" $.metadata.namespace $value | toJson }}]
{{- else if eq $key "eks.amazonaws.com/audience" }}
- [tokenAudiences, {{ toJson $value }}]
{{- end }}
{{- end }}
{{- end }}
{{- range $pods.env }}
- [environment, {{ toJson .name }}]
{{- end }}
{{- range concat ($pods.env | default list) ($pods.volumes | default list) }}
{{- with coalesce (.secret).secretName ((.valueFrom).secretKeyRef).name }}
- [secrets, {{ toJson . }}]
{{- end }}
{{- with coalesce (.configMap).name ((.valueFrom).configMapKeyRef).name }}
- [configMaps, {{ toJson . }}]
{{- end }}
{{- with .persistentVolumeClaim }}
- [persistentVolumeClaims, {{ toJson .claimName }}]
{{- end }}
{{- end }}
{{- range $key, $_ := $scheduling.nodeSelector }}
- [nodeLabels, {{ toJson $key }}]
{{- end }}
{{- $terms := $scheduling.topologySpreadConstraints | default list }}
{{- range $kind, $affinity := $scheduling.affinity }}
{{- $required := .requiredDuringSchedulingIgnoredDuringExecution }}
{{- if eq $kind "nodeAffinity" }}{{ $required = ($required).nodeSelectorTerms }}{{ end }}
{{- $terms = concat $terms ($required | default list) }}
{{- range .preferredDuringSchedulingIgnoredDuringExecution }}
{{- $terms = append $terms (coalesce .preference .podAffinityTerm) }}
{{- end }}
{{- end }}
{{- range $terms }}
{{- with .topologyKey }}
- [nodeLabels, {{ toJson . }}]
{{- end }}
{{- range .matchExpressions }}
- [nodeLabels, {{ toJson .key }}]
{{- end }}
{{- range without (.namespaces | default list) $.metadata.namespace }}
- [affinityNamespaces, {{ toJson . }}]
{{- end }}
{{- end }}
{{- with $scheduling.priorityClassName }}
- [priorityClasses, {{ toJson . }}]
{{- end }}
{{- range $scheduling.tolerations }}
- [taints, {{ .key | default "*" | toJson }}]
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

{{/* One line for each reason why an operator does not manage a zone. Call with (dict "zone" … "env" <its variables>). */}}
{{- define "onezone-operator.unmanaged" -}}
{{- $zone := .zone.metadata }}
{{- $watched := .env.ONEZONE_NAMESPACES | default "" | nospace | splitList "," | compact }}
{{- if and $watched (not (has $zone.namespace $watched)) }}
  {{ $zone.namespace }}/{{ $zone.name }}: add {{ quote $zone.namespace }} to watchNamespaces, which is {{ toJson $watched }}; ["*"] is all namespaces
{{- end }}
{{- /* Release 0.1 has no such variable, and allows everything. */}}
{{- with .env.ONEZONE_ALLOWED }}
{{- $allowed := fromJson . }}
{{- range include "onezone-operator.uses" (dict "zone" $.zone "image" $.env.ONEZONE_ONED_IMAGE) | fromYamlArray | uniq }}
{{- /* An operator does not check a list that is newer than itself. */}}
{{- if and (hasKey $allowed (first .)) (not (include "onezone-operator.matches" (dict "name" (last .) "patterns" (index $allowed (first .))))) }}
  {{ $zone.namespace }}/{{ $zone.name }}: add {{ quote (last .) }} to allowed.{{ first . }}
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

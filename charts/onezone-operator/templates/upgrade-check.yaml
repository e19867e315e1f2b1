{{- /*
Renders nothing. Fails an upgrade after which a OneZone of the installed operator would no longer be managed.
Zones of other releases, and zones that are refused already, do not count.
*/}}
{{- if not .Values.allowed }}
{{- fail "The value allowed is missing: upgrade with --reset-then-reuse-values instead of --reuse-values" }}
{{- end }}
{{- $abandoned := .Values.abandonZones | default list }}
{{- if and .Release.IsUpgrade (not (has "*" $abandoned)) (.Capabilities.APIVersions.Has "onezone.dev/v1alpha1/OneZone") }}
{{- with lookup "apps/v1" "Deployment" .Release.Namespace (include "onezone-operator.fullname" .) }}
{{- $before := include "onezone-operator.environment" . | fromJson }}
{{- $after := include (print $.Template.BasePath "/deployment.yaml") $ | fromYaml | include "onezone-operator.environment" | fromJson }}
{{- $lost := "" }}
{{- /* An empty namespace lists all of them. */}}
{{- range $before.ONEZONE_NAMESPACES | default "" | nospace | splitList "," }}
{{- range (lookup "onezone.dev/v1alpha1" "OneZone" . "").items }}
{{- $name := printf "%s/%s" .metadata.namespace .metadata.name }}
{{- if not (or .metadata.deletionTimestamp (include "onezone-operator.matches" (dict "name" $name "patterns" $abandoned))) }}
{{- $reasons := include "onezone-operator.unmanaged" (dict "zone" . "env" $after) }}
{{- if and $reasons (not (include "onezone-operator.unmanaged" (dict "zone" . "env" $before))) }}
{{- $lost = print $lost $reasons }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if $lost }}
{{- fail (printf "These OneZones would no longer be managed:%s\nNothing was changed. If this is intended, list them in the value abandonZones." $lost) }}
{{- end }}
{{- end }}
{{- end }}

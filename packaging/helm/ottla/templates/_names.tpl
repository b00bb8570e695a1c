{{/* The name of the StatefulSet. Kubernetes needs room for a suffix in its 63-character labels. */}}
{{- define "ottla.name" -}}
{{- $name := ternary .Release.Name (printf "%s-ottla" .Release.Name) (contains "ottla" .Release.Name) -}}
{{- if gt (len $name) 48 -}}
{{- $name = printf "%s-%s" ($name | trunc 39 | trimSuffix "-") (sha256sum $name | trunc 8) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* The DNS domain of the pods. */}}
{{- define "ottla.podDomain" -}}
{{ include "ottla.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The addresses of the first pods. Expects a list of the root context, the count and the port. */}}
{{- define "ottla.addresses" -}}
{{- $root := index . 0 -}}
{{- $port := index . 2 -}}
{{- range $id := until (int (index . 1)) -}}
{{ if $id }},{{ end }}{{ include "ottla.name" $root }}-{{ $id }}.{{ include "ottla.podDomain" $root }}:{{ $port }}
{{- end -}}
{{- end -}}

{{- define "ottla.image" -}}
{{- /* A number from a values file is a float64 and has lost its spelling. An integer from --set is exact. */ -}}
{{- if kindIs "float64" .Values.image.tag -}}
{{- fail "image.tag is a number, and YAML reads 1.0 as 1 and 0123456 as 42798; put the tag in quotes, or use --set-string" -}}
{{- end -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{- define "ottla.releaseLabels" -}}
app.kubernetes.io/name: ottla
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The labels that select the nodes, but not the pod of the hook. */}}
{{- define "ottla.selectorLabels" -}}
{{ include "ottla.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end -}}

{{- define "ottla.labels" -}}
{{ include "ottla.releaseLabels" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

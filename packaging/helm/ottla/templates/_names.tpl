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
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
{{ .Values.image.repository }}:{{ include "ottla.text" $tag }}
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

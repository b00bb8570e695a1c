{{- if include "ottla.hasNetworkPolicy" . }}
{{- /* A policy cannot deny a port, and not every network plugin supports ranges, so this lists the open ports. */}}
{{- $ports := list }}
{{- range $key, $value := include "ottla.settings" . | fromYaml }}
{{- if and (regexMatch "^(listeners|ottla\\..*\\.listener|ottla\\.plaintext\\.extra\\.port)$" $key) (ne $key "ottla.http.listener") }}
{{- range $address := splitList "," $value }}
{{- with regexFind "[0-9]+$" (trimSuffix "/" (trim $address)) | int }}
{{- $ports = append $ports . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ottla.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "ottla.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        {{- range $port := uniq $ports }}
        - port: {{ $port }}
        {{- end }}
    # Kubernetes always admits the probes of a pod's own host.
    - ports:
        - port: 9464
      from:
        - podSelector:
            matchLabels:
              {{- include "ottla.releaseLabels" . | nindent 14 }}
        {{- with dig "metricsFrom" list (.Values.networkPolicy | default dict) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}

{{- $name := include "ottla.name" . -}}
{{- $external := .Values.external -}}
{{- if ne $external.type "none" }}
{{- range $id := until (int .Values.replicas) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $id }}-external
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "ottla.labels" $ | nindent 4 }}
  {{- $annotations := deepCopy ($external.annotations | default dict) }}
  {{- if $external.domain }}
  {{- $_ := set $annotations "external-dns.alpha.kubernetes.io/hostname" (printf "%s-%d.%s" $name $id $external.domain) }}
  {{- end }}
  {{- with $annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $external.type }}
  # A node may lead some partitions while it catches up on others.
  publishNotReadyAddresses: true
  selector:
    {{- include "ottla.selectorLabels" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  ports:
    - name: external
      port: 9095
      targetPort: 9095
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $id }}
      {{- end }}
{{- end }}
{{- end }}
{{- if eq $external.type "NodePort" }}
---
# Each node reads its own port here, so that adding a node does not restart the others.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-node-ports
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
data:
  {{- range $id := until (int .Values.replicas) }}
  {{ $name }}-{{ $id }}: {{ add $external.firstNodePort $id | quote }}
  {{- end }}
{{- end }}

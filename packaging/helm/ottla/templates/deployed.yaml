# Tells the scale-down hook what is deployed. This is not a hook, so it changes only after the hooks
# have succeeded.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ottla.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
data:
  replicas: {{ .Values.replicas | quote }}
  protocol: {{ include "ottla.protocol" . }}

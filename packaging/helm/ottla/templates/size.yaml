# Tells a decommissioned node whether it is wanted again. This is a hook so that it changes before any
# node is decommissioned.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ottla.name" . }}-size
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation
data:
  replicas: {{ .Values.replicas | quote }}

{{- $protocol := include "ottla.protocol" . -}}
{{- if ne $protocol "PLAINTEXT" -}}
# The --command-config file for tools that run in the pods.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ottla.name" . }}-client
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
data:
  admin.properties: |
    security.protocol={{ $protocol }}
    {{- if .Values.tls.secretName }}
    ssl.truststore.type=PEM
    ssl.truststore.location=/etc/ottla/tls/ca.crt
    {{- end }}
    {{- if .Values.auth.secretName }}
    config.providers=env
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
    sasl.mechanism=SCRAM-SHA-512
    sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="${env:ADMIN_USERNAME}" password="${env:ADMIN_PASSWORD}";
    {{- end }}
{{- end }}

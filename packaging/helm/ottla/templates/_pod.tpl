{{/* Parts that the pods of the nodes and of the hook have in common. */}}

{{- define "ottla.podOptions" -}}
# A service named kafka would add variables such as KAFKA_PORT.
enableServiceLinks: false
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ dict $field $value | toYaml }}
{{- end }}
{{- end }}
{{- with .Values.podSecurityContext }}
securityContext:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "ottla.containerOptions" -}}
image: {{ include "ottla.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy | default "IfNotPresent" }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{/* Expects a map with the `root` context, and whether the secret is `optional`. */}}
{{- define "ottla.credentials" -}}
{{- if .root.Values.auth.secretName }}
{{- range $key := list "username" "password" }}
- name: ADMIN_{{ upper $key }}
  valueFrom:
    secretKeyRef:
      name: {{ $.root.Values.auth.secretName | quote }}
      key: {{ $key }}
      {{- if $.optional }}
      optional: true
      {{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "ottla.securityMounts" -}}
{{- if .Values.tls.secretName }}
- name: tls
  mountPath: /etc/ottla/tls
  readOnly: true
{{- end }}
{{- if ne (include "ottla.protocol" .) "PLAINTEXT" }}
- name: client
  mountPath: /etc/ottla/client
  readOnly: true
{{- end }}
{{- end -}}

{{/* Expects the same map as ottla.credentials. */}}
{{- define "ottla.securityVolumes" -}}
{{- if .root.Values.tls.secretName }}
- name: tls
  secret:
    secretName: {{ .root.Values.tls.secretName | quote }}
    defaultMode: 0440
    {{- if .optional }}
    optional: true
    {{- end }}
{{- end }}
{{- if ne (include "ottla.protocol" .root) "PLAINTEXT" }}
- name: client
  configMap:
    name: {{ include "ottla.name" .root }}-client
    # Tools such as Argo CD also run the hook before the first installation.
    optional: true
{{- end }}
{{- end -}}

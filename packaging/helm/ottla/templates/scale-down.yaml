{{- $name := include "ottla.name" . -}}
{{- $statefulSet := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- /* `helm template` cannot see the current size, so its hook always runs. */ -}}
{{- $mayShrink := or (empty $statefulSet) (gt (dig "spec" "replicas" 0 $statefulSet | int) (int .Values.replicas)) -}}
{{- /* Tools such as Argo CD also run the hook before they create the secrets. */ -}}
{{- $secrets := dict "root" . "optional" true -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scale-down
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ if $mayShrink }}pre-upgrade,{{ end }}pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  template:
    metadata:
      labels:
        {{- $labels := include "ottla.releaseLabels" . | fromYaml }}
        {{- $_ := set $labels "app.kubernetes.io/component" "scale-down" }}
        {{- merge $labels (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "ottla.podOptions" . | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: Never
      # The script ignores SIGTERM as process 1, and must not continue once its job is replaced.
      terminationGracePeriodSeconds: 1
      containers:
        - name: decommission
          {{- include "ottla.containerOptions" . | nindent 10 }}
          command:
            - bash
            - -c
            - |
              {{- .Files.Get "files/scale-down.sh" | trim | nindent 14 }}
            - scale-down
          args:
            - --bootstrap-server
            - {{ include "ottla.addresses" (list . (min 3 .Values.replicas) 9092) }}
            {{- if ne (include "ottla.protocol" .) "PLAINTEXT" }}
            - --command-config
            - /etc/ottla/client/admin.properties
            {{- end }}
          env:
            - name: REPLICAS
              value: {{ .Values.replicas | quote }}
            - name: PROTOCOL
              value: {{ include "ottla.protocol" . }}
            - name: NAME
              value: {{ $name }}
            {{- range $key := list "replicas" "protocol" }}
            - name: DEPLOYED_{{ upper $key }}
              valueFrom:
                configMapKeyRef:
                  name: {{ $name }}
                  key: {{ $key }}
                  optional: true
            {{- end }}
            {{- with include "ottla.credentials" $secrets }}
            {{- trim . | nindent 12 }}
            {{- end }}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {cpu: "1", memory: 1Gi}
          {{- with include "ottla.securityMounts" . }}
          volumeMounts:
            {{- trim . | nindent 12 }}
          {{- end }}
      {{- with include "ottla.securityVolumes" $secrets }}
      volumes:
        {{- trim . | nindent 8 }}
      {{- end }}

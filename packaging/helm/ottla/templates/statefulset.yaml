{{- include "ottla.check" . -}}
{{- $name := include "ottla.name" . -}}
{{- $isNodePort := eq .Values.external.type "NodePort" -}}
{{- $discoversAddress := include "ottla.discoversAddress" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
  annotations:
    ottla/protocol: {{ include "ottla.protocol" . }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-headless
  # No seed becomes ready until the others are running.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      {{- include "ottla.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "ottla.selectorLabels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "ottla.podOptions" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: {{ not (empty $discoversAddress) }}
      # A node transfers leadership and flushes its logs before it exits.
      terminationGracePeriodSeconds: 300
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "ottla.selectorLabels" . | nindent 20 }}
        {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if $discoversAddress }}
      initContainers:
        - name: load-balancer
          {{- include "ottla.containerOptions" . | nindent 10 }}
          command: [ottla]
          args: [container, load-balancer, $(POD_NAME)-external, /etc/ottla/external/host]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          resources:
            {{- toYaml (.Values.resources | default dict) | nindent 12 }}
          volumeMounts:
            - name: external
              mountPath: /etc/ottla/external
      {{- end }}
      containers:
        - name: ottla
          {{- include "ottla.containerOptions" . | nindent 10 }}
          # This runs `ottla start`. The settings are part of the pod, so changing one restarts it.
          command: [ottla, container, pod]
          args:
            {{- /* Kubernetes would reduce $$ to $. */}}
            {{- range $key, $value := include "ottla.settings" . | fromYaml }}
            - --override
            - {{ printf "%s=%s" $key $value | replace "$$" "$$$$" | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            # These two variables tell a decommissioned node whether it should join again.
            - name: OTTLA_POD_STARTED_FILE
              value: /run/ottla/started
            - name: OTTLA_POD_REPLICAS
              valueFrom:
                configMapKeyRef:
                  name: {{ $name }}-size
                  key: replicas
                  optional: true
            {{- if $isNodePort }}
            - name: HOST_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.hostIP
            {{- end }}
            {{- with include "ottla.credentials" (dict "root" .) }}
            {{- trim . | nindent 12 }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: internal, containerPort: 9094}
            {{- if ne .Values.external.type "none" }}
            - {name: external, containerPort: 9095}
            {{- end }}
            - {name: metrics, containerPort: 9464}
            {{- with include "ottla.postgresPort" . }}
            - {name: postgres, containerPort: {{ . }}}
            {{- end }}
          # This path also succeeds while the node waits for the seeds or recovers its logs.
          livenessProbe:
            httpGet:
              path: /healthz
              port: 9464
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A rolling restart continues only when this node's replicas are in sync again.
          readinessProbe:
            httpGet:
              path: /readyz?caught-up
              port: 9464
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            {{- toYaml (.Values.resources | default dict) | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/ottla
            - name: run
              mountPath: /run/ottla
            {{- with include "ottla.securityMounts" . }}
            {{- trim . | nindent 12 }}
            {{- end }}
            {{- if or $isNodePort $discoversAddress }}
            - name: external
              mountPath: /etc/ottla/external
              readOnly: true
            {{- end }}
      volumes:
        - name: run
          emptyDir: {}
        {{- with include "ottla.securityVolumes" (dict "root" .) }}
        {{- trim . | nindent 8 }}
        {{- end }}
        {{- if $isNodePort }}
        - name: external
          configMap:
            name: {{ $name }}-node-ports
        {{- else if $discoversAddress }}
        - name: external
          emptyDir: {}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.class }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}

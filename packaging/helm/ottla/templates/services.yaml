apiVersion: v1
kind: Service
metadata:
  name: {{ include "ottla.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "ottla.selectorLabels" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: 9092}
    {{- with include "ottla.postgresPort" . }}
    - {name: postgres, port: {{ . }}, targetPort: {{ . }}}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ottla.name" . }}-headless
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
  annotations:
    ottla/seeds: {{ include "ottla.seedCount" . | quote }}
spec:
  clusterIP: None
  # Nodes must find each other in order to become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "ottla.selectorLabels" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: 9092}
    - {name: controller, port: 9093, targetPort: 9093}
    - {name: internal, port: 9094, targetPort: 9094}
    - {name: metrics, port: 9464, targetPort: 9464}

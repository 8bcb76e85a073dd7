apiVersion: v1
kind: Service
metadata:
  name: {{ include "engram.name" . }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "engram.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # Pods become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector:
    {{- include "engram.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 7400, targetPort: client}
    {{- if (.Values.bolt).enabled }}
    - {name: bolt, port: 7687, targetPort: bolt}
    {{- end }}
    - {name: peer, port: 7401, targetPort: peer}
    - {name: gossip, port: 7401, targetPort: gossip, protocol: UDP}
    - {name: http, port: 7402, targetPort: http}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "engram.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "engram.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "engram.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 7400, targetPort: client}
    {{- if (.Values.bolt).enabled }}
    - {name: bolt, port: 7687, targetPort: bolt}
    {{- end }}

{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "engram.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "engram.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "engram.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "engram.selector" . | nindent 14 }}
    - ports:
        - {port: 7400}
        {{- if (.Values.bolt).enabled }}
        - {port: 7687}
        {{- end }}
      {{- with .Values.networkPolicy.clientsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- with .Values.networkPolicy.metricsFrom }}
    - ports:
        - {port: 7402}
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
{{- if (.Values.backup).enabled }}
    - ports:
        - {port: 7400}
      from:
        - podSelector:
            matchLabels:
              {{- include "engram.backupSelector" . | nindent 14 }}
---
# The follower listens on no port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "engram.name" . }}-backup
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "engram.backupLabels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "engram.backupSelector" . | nindent 6 }}
  policyTypes: [Ingress]
{{- end }}
{{- end }}

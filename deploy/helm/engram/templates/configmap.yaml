{{- $members := list }}
{{- range until (int .Values.replicas) }}
{{- $members = append $members (printf "%s-%d.%s:7401" (include "engram.name" $) . (include "engram.domain" $)) }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "engram.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "engram.labels" . | nindent 4 }}
data:
  # Kept out of the pod template, so that scaling restarts no pod.
  initial-members: {{ join "," $members | quote }}
  {{- if (.Values.backup).enabled }}
  # Not the client service: it drops unready pods, which still serve their other partitions.
  endpoints: {{ join "," $members | replace ":7401" ":7400" | quote }}
  {{- end }}
  engram.toml: {{ .Values.config | quote }}

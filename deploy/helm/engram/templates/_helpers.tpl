{{/* A StatefulSet's name may have 52 characters. */}}
{{- define "engram.name" -}}
{{- $default := ternary .Release.Name (printf "%s-engram" .Release.Name) (contains "engram" .Release.Name) -}}
{{- .Values.fullnameOverride | default $default | replace "." "-" | trunc 52 | trimAll "-" -}}
{{- end }}

{{/* The domain of the pods' names. */}}
{{- define "engram.domain" -}}
{{ include "engram.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "engram.selector" -}}
app.kubernetes.io/name: engram
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "engram.labels" -}}
{{ include "engram.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* Another name than the nodes', so that their services, budget and peer port do not take in the follower. */}}
{{- define "engram.backupSelector" -}}
app.kubernetes.io/name: engram-backup
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "engram.backupLabels" -}}
{{ merge (include "engram.backupSelector" . | fromYaml) (include "engram.labels" . | fromYaml) | toYaml }}
{{- end }}

{{/* Adds to the user's affinity. Soft spread constraints skip every machine without a zone label. */}}
{{- define "engram.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- $anti := $affinity.podAntiAffinity | default dict -}}
{{- $key := "preferredDuringSchedulingIgnoredDuringExecution" -}}
{{- $selector := dict "matchLabels" (include "engram.selector" . | fromYaml) -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
{{- $terms := append (get $anti $key | default list) (dict "weight" 100 "podAffinityTerm" $term) -}}
{{- set $affinity "podAntiAffinity" (set $anti $key $terms) | toYaml -}}
{{- end }}

{{/* Refuses values that would expose the cluster, or contradict each other. */}}
{{- define "engram.check" -}}
{{- if .Values.insecure -}}
  {{- if or .Values.tls.secretName .Values.tokens.secretName -}}
    {{- fail "insecure=true turns off TLS and tokens: remove it, or remove tls.secretName and tokens.secretName" -}}
  {{- end -}}
  {{- if ne .Values.service.type "ClusterIP" -}}
    {{- fail "insecure=true needs service.type=ClusterIP: use TLS and tokens for clients outside Kubernetes" -}}
  {{- end -}}
{{- else if not (and .Values.tls.secretName .Values.tokens.secretName) -}}
  {{- fail "set tls.secretName and tokens.secretName (see docs/guides/operations/kubernetes.md), or insecure=true for a trial without authentication" -}}
{{- end -}}
{{- if and .Values.serviceMonitor.enabled .Values.networkPolicy.enabled (not .Values.networkPolicy.metricsFrom) -}}
  {{- fail "the network policy would block Prometheus: list it in networkPolicy.metricsFrom" -}}
{{- end -}}
{{- if (.Values.backup).enabled -}}
  {{- $backup := .Values.backup -}}
  {{- if eq (empty $backup.bucket) (empty $backup.claimName) -}}
    {{- fail "set either backup.bucket or backup.claimName" -}}
  {{- end -}}
  {{- if not (or .Values.insecure ($backup.token).secretName) -}}
    {{- fail "the backup needs an admin's token: set backup.token.secretName" -}}
  {{- end -}}
  {{- if and .Values.tls.clientCa (not .Values.insecure) (not $backup.clientCertificateSecretName) -}}
    {{- fail "with tls.clientCa the backup needs a certificate: set backup.clientCertificateSecretName" -}}
  {{- end -}}
{{- end -}}
{{- end }}

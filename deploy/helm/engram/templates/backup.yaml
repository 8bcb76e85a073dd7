{{- if (.Values.backup).enabled -}}
{{- /* After `--reuse-values` from a chart without `backup`, the defaults of values.yaml are missing. */ -}}
{{- $backup := .Values.backup -}}
{{- $secure := not .Values.insecure -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "engram.name" . }}-backup
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "engram.backupLabels" . | nindent 4 }}
spec:
  # A repository takes one follower, so the old pod ends before the new one starts.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      {{- include "engram.backupSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "engram.backupLabels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- with $backup.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      # They would add variables that begin with ENGRAM_.
      enableServiceLinks: false
      # As process 1, a follower of a directory would ignore SIGTERM.
      shareProcessNamespace: true
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- $own := dict "imagePullSecrets" .Values.image.pullSecrets "serviceAccountName" $backup.serviceAccountName }}
      {{- range $key, $value := merge $own (pick .Values "nodeSelector" "priorityClassName" "tolerations") }}
      {{- if $value }}
      {{- dict $key $value | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      containers:
        - name: backup
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [engram]
          args:
            - backup
            - create
            - {{ $backup.bucket | default "/backup/repository" | quote }}
            - --follow
            {{- with $backup.retention }}
            - --retention={{ . }}
            {{- end }}
            {{- range $backup.recipients }}
            - --recipient={{ . }}
            {{- end }}
            {{- range $backup.extraArgs }}
            - {{ . | quote }}
            {{- end }}
          {{- with $backup.credentialsSecretName }}
          envFrom:
            - secretRef: {name: {{ . | quote }}}
          {{- end }}
          env:
            - name: ENGRAM_ENDPOINT
              valueFrom:
                configMapKeyRef: {name: {{ include "engram.name" . }}, key: endpoints}
            {{- if $secure }}
            - {name: ENGRAM_CA, value: /etc/engram/client/ca.crt}
            - {name: ENGRAM_CLIENT_TOKEN_FILE, value: /etc/engram/client/token}
            {{- if $backup.clientCertificateSecretName }}
            - {name: ENGRAM_CERT, value: /etc/engram/client/client.crt}
            - {name: ENGRAM_KEY, value: /etc/engram/client/client.key}
            {{- end }}
            {{- end }}
            {{- with $backup.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $backup.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            {{- if $secure }}
            - {name: client, mountPath: /etc/engram/client, readOnly: true}
            {{- end }}
            {{- if $backup.claimName }}
            - {name: repository, mountPath: /backup}
            {{- end }}
            {{- with $backup.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        {{- if $secure }}
        - name: client
          projected:
            defaultMode: 288 # 0440
            sources:
              # Only the CA's certificate: with the nodes' key, this pod could join the cluster.
              - secret:
                  name: {{ .Values.tls.secretName | quote }}
                  items:
                    - {key: {{ .Values.tls.ca | quote }}, path: ca.crt}
              - secret:
                  name: {{ ($backup.token).secretName | quote }}
                  items:
                    - {key: {{ ($backup.token).key | default "token" | quote }}, path: token}
              {{- with $backup.clientCertificateSecretName }}
              - secret:
                  name: {{ . | quote }}
                  items:
                    - {key: tls.crt, path: client.crt}
                    - {key: tls.key, path: client.key}
              {{- end }}
        {{- end }}
        {{- with $backup.claimName }}
        - name: repository
          persistentVolumeClaim: {claimName: {{ . | quote }}}
        {{- end }}
        {{- with $backup.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}

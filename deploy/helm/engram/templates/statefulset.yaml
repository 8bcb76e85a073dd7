{{- include "engram.check" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "engram.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "engram.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "engram.name" . }}-peers
  # No pod becomes ready alone: the first start needs all of them, and a later one a majority.
  podManagementPolicy: Parallel
  # With that policy the controller restarts a pod while another is down, so a partition above all
  # ordinals holds updates back for roll-out.sh. OnDelete would too, but an existing StatefulSet
  # refuses it because of its defaulted rollingUpdate, and `helm --wait` would not wait.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: {{ if .Values.autoRollout }}0{{ else }}1024{{ end }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "engram.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "engram.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict "checksum/config" (sha256sum .Values.config)) .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      # They would add variables that begin with ENGRAM_.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      topologySpreadConstraints:
        {{- range $key, $action := dict "topology.kubernetes.io/zone" .Values.zones.acrossZones "kubernetes.io/hostname" .Values.zones.acrossMachines }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $action }}
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              {{- include "engram.selector" $ | nindent 14 }}
        {{- end }}
      affinity:
        {{- include "engram.affinity" . | nindent 8 }}
      {{- range $key, $value := merge (dict "imagePullSecrets" .Values.image.pullSecrets) (pick .Values "nodeSelector" "priorityClassName" "tolerations") }}
      {{- if $value }}
      {{- dict $key $value | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      containers:
        - name: engram
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [engram]
          args:
            - start
            - --data-dir=/var/lib/engram/data
            - --model-cache-dir=/var/lib/engram/models
            - --config=/etc/engram/config/engram.toml
            - --listen={{ .Values.listenHost }}:7400
            - --peer-listen={{ .Values.listenHost }}:7401
            - --http-listen={{ .Values.listenHost }}:7402
            {{- if (.Values.bolt).enabled }}
            - --bolt-listen={{ .Values.listenHost }}:7687
            {{- end }}
            - --advertise-host=$(POD_NAME).{{ include "engram.domain" . }}
            - --log-format={{ .Values.logFormat }}
            {{- if .Values.insecure }}
            - --insecure
            {{- else }}
            - --tls-dir=/etc/engram/tls
            - --token-file=/etc/engram/tokens/tokens
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: ENGRAM_INITIAL_MEMBERS
              valueFrom:
                configMapKeyRef: {name: {{ include "engram.name" . }}, key: initial-members}
            - name: ENGRAM_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['{{ .Values.zones.podLabel }}']
            - name: ENGRAM_MEMORY_LIMIT_BYTES
              valueFrom:
                resourceFieldRef: {resource: limits.memory, divisor: "1"}
            # For commands that are run with kubectl exec.
            - name: ENGRAM_ENDPOINT
              value: $(POD_NAME).{{ include "engram.domain" . }}:7400
            {{- if not .Values.insecure }}
            - name: ENGRAM_CA
              value: /etc/engram/tls/ca.crt
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: client, containerPort: 7400}
            - {name: peer, containerPort: 7401}
            - {name: gossip, containerPort: 7401, protocol: UDP}
            - {name: http, containerPort: 7402}
            {{- if (.Values.bolt).enabled }}
            - {name: bolt, containerPort: 7687}
            {{- end }}
          # /livez also answers while a node waits for the others, so waiting restarts no pod.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: {{ div .Values.startupSeconds 5 }}
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # An election fails /readyz for less time than this allows.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/engram}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/engram/config, readOnly: true}
            {{- if not .Values.insecure }}
            - {name: tls, mountPath: /etc/engram/tls, readOnly: true}
            - {name: tokens, mountPath: /etc/engram/tokens, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          configMap:
            name: {{ include "engram.name" . }}
            items:
              - {key: engram.toml, path: engram.toml}
        {{- if not .Values.insecure }}
        {{- $tls := .Values.tls }}
        - name: tls
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret:
                  name: {{ $tls.secretName | quote }}
                  items:
                    - {key: {{ $tls.ca | quote }}, path: ca.crt}
                    - {key: {{ $tls.certificate | quote }}, path: node.crt}
                    - {key: {{ $tls.key | quote }}, path: node.key}
                    {{- with $tls.clientCa }}
                    - {key: {{ . | quote }}, path: client-ca.crt}
                    {{- end }}
              - secret:
                  name: {{ $tls.clusterKeySecretName | default $tls.secretName | quote }}
                  items:
                    - {key: cluster.key, path: cluster.key}
        - name: tokens
          secret:
            secretName: {{ .Values.tokens.secretName | quote }}
            defaultMode: 288
            items:
              - {key: {{ .Values.tokens.key | quote }}, path: tokens}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size | quote }}

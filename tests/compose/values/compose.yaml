# Scalars, variables, anchors, and short and long forms.
version: "2.4"
name: My.Values_${MISSING:-1}
x-first: &first {image: first, user: "1:1"}
x-second: &second
  image: second
  working_dir: /srv
services:
  scalars:
    <<: [*first, *second]
    environment:
      A: 1.10
      B: 010
      C: 0x1F
      D: 1e3
      E: True
      F: yes
      G: 1_000
      H: 2020-01-01
      I: Null
      J: 12345678901234567890123
      K: .5
      L: 089
      M: 10:20
      N: 1000000.0
      O: 0.00001
      P: !!str 1.10
      Q: "1.10"
      R: 1.2.3
      S: 2020-01-01T10:00:00Z
    command: sh -c 'a "b"' "c \"d\" \$$x" e\ f "" $$(g h) `i j` k#l
    entrypoint: run --now 2>&1 && never
  variables:
    image: registry:5000/a:${TAG-latest}
    profiles: ["on"]
    env_file: [.env, service.env, {path: missing.env, required: false}, {path: raw.env, format: raw}]
    environment:
      - TEXT=$PLAIN|${PLAIN}|$$PLAIN|$ $1 a$
      - DEFAULTS=${EMPTY:-a}|${EMPTY-b}|${MISSING-${EMPTY:-c}}|${PLAIN:-d}|${MISSING:-{{.e}}}|${MISSING:-{}}
      - ALTERNATIVES=${EMPTY:+a}|${EMPTY+b}|${MISSING+c}|${PLAIN:+$PLAIN}
      - REQUIRED=${EMPTY?a}|${PLAIN:?b}
      - NAME=$COMPOSE_PROJECT_NAME
      - OVERRIDDEN=wins
      - HIDDEN
      - FROM_PROCESS
      - EQUALS=a=b
    command: [echo, $LOOKS_LIKE_OURS]
    ports:
      - 22:22
      - 9000-9001:90-91
      - 127.0.0.1:5432:5432
      - "[::1]:53:53/udp"
      - {target: 80, published: "8080", host_ip: 0.0.0.0, protocol: tcp}
  off:
    image: off
    profiles: [never]
  forms:
    image: forms
    mem_limit: 1.5G
    cpus: 0.50
    shm_size: 64m
    stop_grace_period: 1m30s
    tmpfs: /run:size=16m,mode=1750
    ulimits: {nproc: 100, nofile: {soft: 1, hard: 2}}
    labels: [a=b, c]
    healthcheck: {test: exit 0, interval: 1.5s, retries: 2}
    depends_on: [scalars]
    links: ["variables:other"]
    secrets: [token, {source: token, target: second, mode: 0440}]
    configs: [{source: inline, target: /etc/inline, mode: "0440"}]
    volumes:
      - data:/data/:ro,z
      - /anonymous
      - ./a/../raw.env:/raw.env:ro
      - ./missing:/missing
      - {type: volume, source: data, target: /part, volume: {subpath: part}}
      - {type: tmpfs, target: /tmp, tmpfs: {size: 2097152, mode: 01777}}
volumes:
  data:
secrets:
  token: {environment: HASH}
configs:
  inline: {content: "a = $PLAIN"}

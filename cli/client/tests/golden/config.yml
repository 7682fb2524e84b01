auths:
- gateway: http://127.0.0.1:8080
  auth: basic
  token: YWRtaW46cGFzcw==
- gateway: https://cloud.example
  auth: oauth2
  token: e30
  options:
  - name: client_id
    value: "x: y"
- gateway: http://bramble.local
  auth: basic
  token: YWRtaW46YWJj

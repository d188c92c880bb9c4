owner: shop
services:
  db:     { protocol: tcp, port: 5432 }
  api:    { protocol: grpc }
  search: { protocol: http, ports: { admin: { protocol: tcp, port: 9000 } } }
  web:    { protocol: http, calls: [db, api, search] }
  job:    { calls: [db] }

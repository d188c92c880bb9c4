owner: shop
services:
  web:     { protocol: http, calls: [api] }
  api:     { protocol: http, port: 9090 }
  stock:   { protocol: http }
  worker:  {}
  reports: { protocol: http }
  mail:    { protocol: http }

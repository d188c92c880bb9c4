server = false
partition = "default"
advertise_reconnect_timeout = "1h"
auto_encrypt {
  tls = true
  ip_san = ["127.0.0.1"]
  dns_san = ["agent.example"]
}

# A connection to a second cluster, which makes the token.

provider "consul" {
  alias      = "peer"
  address    = "127.0.0.1:9500"
  datacenter = "dc2"
}

resource "consul_peering_token" "dc1" {
  provider  = consul.peer
  peer_name = "dc1"
  meta      = { edition = var.edition }
}

resource "consul_peering" "dc2" {
  peer_name     = "dc2"
  peering_token = consul_peering_token.dc1.peering_token
  meta          = { edition = var.edition }
}

data "consul_peering" "dc2" {
  peer_name = consul_peering.dc2.peer_name
}

data "consul_peerings" "all" {
  depends_on = [consul_peering.dc2]
}

package kvapi_test

import (
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/kvapi"
)

func TestClientFields_SessionsAndTransactions(t *testing.T) {
	apitest.CheckFields(t, &api.SessionEntry{}, &kvapi.SessionBody{})
	apitest.CheckFields(t, &api.KVTxnOp{}, &kvapi.TxnKV{})
	apitest.CheckFields(t, &api.NodeTxnOp{}, &kvapi.TxnNode{})
	apitest.CheckFields(t, &api.CheckTxnOp{}, &kvapi.TxnCheck{})
}

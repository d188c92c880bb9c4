package kvapi

// Internals for the tests in package keys_test.
type SessionBody = sessionBody
type TxnCheck = txnCheck
type TxnKV = txnKV
type TxnNode = txnNode

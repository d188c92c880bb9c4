package aclapi

// Internals for the tests in package access_test.
type NamespaceBody = namespaceBody
type PartitionBody = partitionBody

var TenancyLinks = tenancyLinks

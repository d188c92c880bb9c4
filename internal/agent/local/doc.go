// Package local has the services and checks registered with this agent: validation, storage, running the checks, and
// the sync to the catalog (anti-entropy). The agent is the source of truth for the node: additional entries in the
// catalog are removed. Only differences are written.
package local

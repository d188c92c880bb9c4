package importconsul

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/reason"
)

// Limits of a transaction of keys, below those of the servers.
const (
	batchKeys  = 64
	batchBytes = 256 << 10
)

// write makes sorted changes, and returns the rejected ones. progress is called concurrently.
func (c *cluster) write(ctx context.Context, changes []*change, progress func(done int)) (failed []*change, err error) {
	for rest := changes; len(rest) > 0; {
		var batches [][]*change
		for stage := rest[0].stage(); len(rest) > 0 && rest[0].stage() == stage; {
			n := batchLength(rest)
			batches, rest = append(batches, rest[:n]), rest[n:]
		}
		err := forEachLimit(ctx, parallelWrites, batches, func(ctx context.Context, batch []*change) error {
			return c.writeAccepted(ctx, batch, progress)
		})
		if err != nil {
			return nil, err
		}
		for _, change := range slices.Concat(batches...) {
			change.done = change.err == nil
		}
		if err := checkDenials(batches); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(slices.Clone(changes), func(c *change) bool { return c.err == nil }), nil
}

// writeAccepted makes the changes of a batch in their order, except those that are rejected. It halves a rejected batch to find them.
func (c *cluster) writeAccepted(ctx context.Context, batch []*change, progress func(done int)) error {
	var err error
	if len(batch) > 1 {
		err = c.writeBatch(ctx, batch)
	} else {
		err = c.writeObject(ctx, batch[0])
		batch[0].err = err
	}

	switch {
	case err == nil:
		progress(len(batch))
		return nil
	case !rejected(err):
		return err
	case len(batch) == 1:
		return nil
	}
	half := len(batch) / 2
	if err := c.writeAccepted(ctx, batch[:half], progress); err != nil {
		return err
	}
	return c.writeAccepted(ctx, batch[half:], progress)
}

// errStopped is the cause of the errors of checkDenials.
var errStopped = errors.New("Correct the error, and run the import again") //nolint:staticcheck // it ends a message of several sentences

// checkDenials interrupts the writes before the intentions of lower precedence, if a new denying one is missing, and before
// roles and tokens, if they would link to a namespace's full management policy.
func checkDenials(batches [][]*change) error {
	for _, c := range slices.Concat(batches...) {
		switch {
		case !c.endangers():
		case c.isNamespaceManagement():
			return fmt.Errorf("%s was rejected: %s. The import stopped for what links to it, because tokens would get the namespace's "+
				"default management policy, which can grant more permissions. %w", c, c.reason(), errStopped)
		default:
			return fmt.Errorf("%s was rejected: %s. The import stopped for what depends on it, because without this deny intention, "+
				"blocked calls could be allowed. %w", c, c.reason(), errStopped)
		}
	}
	return nil
}

// endangers reports whether the change was rejected, and later ones could grant too much without it.
func (c *change) endangers() bool {
	return c.err != nil && c.sign != remove && (c.isNamespaceManagement() || c.denies())
}

// reason returns the cause of a rejection without the object's secrets, which an error may quote.
func (c *change) reason() string {
	text, content := c.err.Error(), c.fields()
	secrets := []any{content["SecretID"], content["Token"], content["PrivateKey"]}
	for name, value := range content.object("Config") {
		if strings.Contains(name, "Secret") || strings.HasSuffix(name, "JWT") || strings.Contains(name, "Private") {
			secrets = append(secrets, value)
		}
	}
	for _, secret := range secrets {
		if secret, _ := secret.(string); secret != "" {
			text = strings.ReplaceAll(text, secret, "<hidden>")
		}
	}
	return text
}

// fields returns a copy of the body.
func (o *object) fields() fields {
	content := fields{}
	_ = decoder(bytes.NewReader(o.body)).Decode(&content) // a deletion has no body
	return content
}

// batchLength returns how many changes can be made in one request: keys, or the parts or intentions of one object.
func batchLength(changes []*change) int {
	first, size := changes[0], 0
	for n, c := range changes {
		size += len(c.body) + len(c.id)
		keys := c.kind == kindKey && n < batchKeys && size <= batchBytes
		parts := (c.part != nil || c.intention != nil) && !c.needsID() && c.holder() == first.holder()
		if !keys && !parts || c.scope != first.scope || c.stage() != first.stage() {
			return max(n, 1)
		}
	}
	return len(changes)
}

func (c *cluster) writeBatch(ctx context.Context, batch []*change) (err error) {
	switch batch[0].kind {
	case kindKey:
		err = c.writeKeys(ctx, batch...)
	case kindAuthMethod:
		err = c.editMethod(ctx, batch...)
	default:
		err = c.editEntry(ctx, batch...)
	}
	for _, change := range batch {
		change.err = err
	}
	return err
}

func (c *cluster) writeKeys(ctx context.Context, batch ...*change) error {
	var operations []fields
	for _, change := range batch {
		operation := scoped(change.object, change.fields())
		operation["Key"], operation["Verb"], operation["Index"] = change.id, "cas", cmp.Or(change.cas, "0")
		if change.sign == remove {
			operation["Verb"] = "delete-cas"
		}
		operations = append(operations, fields{"KV": operation})
	}
	return c.put(ctx, "txn", batch[0].scope, operations)
}

// paths are the routes of the kinds that are created by PUT PATH, and changed or deleted at PATH/ID.
var paths = map[kind]string{
	kindPartition: "partition", kindPolicy: "acl/policy", kindRole: "acl/role", kindAuthMethod: "acl/auth-method",
	kindBindingRule: "acl/binding-rule", kindToken: "acl/token", kindQuery: "query",
}

func (c *cluster) writeObject(ctx context.Context, change *change) error {
	switch {
	case change.isNamespaceManagement():
		return c.writeNamespaceManagement(ctx, change)
	case change.needsID():
		return c.writeByID(ctx, change)
	case change.entry != nil:
		return c.editEntry(ctx, change)
	case change.kind == kindAuthMethod && (change.part != nil || change.sign == update):
		return c.editMethod(ctx, change)
	}
	r := request{method: http.MethodPut, path: paths[change.kind], scope: change.scope, body: change.body}
	switch change.kind {
	case kindNamespace, kindNamespaceDefaults:
		return c.writeNamespace(ctx, change)
	case kindNode, kindService, kindCheck:
		return c.writeCatalog(ctx, change)
	case kindKey:
		var key struct {
			Value []byte
			Flags json.Number
		}
		if change.sign == remove || len(change.body) < batchBytes {
			return c.writeKeys(ctx, change)
		}
		if err := json.Unmarshal(change.body, &key); err != nil {
			return err
		}
		r.path, r.body = "kv/"+url.PathEscape(change.id)+"?flags="+key.Flags.String()+"&cas="+cmp.Or(change.cas, "0").String(), key.Value
		return c.do(ctx, r, func(resp *http.Response) error {
			var stored bool
			if err := decoder(resp.Body).Decode(&stored); err != nil || stored {
				return err
			}
			return reason.With(reason.IndexStale,
				&statusError{code: http.StatusConflict, text: "index is stale: the key was changed in the new cluster during the import"})
		})
	default:
		if change.sign != create {
			r.path += "/" + url.PathEscape(change.id)
		} else if slices.Contains([]kind{kindPolicy, kindRole, kindBindingRule, kindQuery}, change.kind) {
			r.path += "?keep-id"
		}
		if change.sign == create && change.kind == kindQuery {
			r.method = http.MethodPost
		}
	}
	if change.sign == remove {
		r.method = http.MethodDelete
	}
	err := c.do(ctx, r, func(resp *http.Response) error {
		change.warnings = resp.Header.Values("Warning")
		return nil
	})
	if change.replaced && reason.Is(err, reason.ACLObjectNotFound) { // after a lost response; another attempt would delete the new one
		return nil
	}
	return err
}

// writeNamespaceManagement finds the policy by its name: the new cluster creates it with the namespace, under a random ID.
func (c *cluster) writeNamespaceManagement(ctx context.Context, change *change) error {
	policies, err := c.list(ctx, "acl/policies", change.scope)
	if err != nil {
		return err
	}
	r := request{method: http.MethodPut, path: paths[kindPolicy], scope: change.scope, body: change.body}
	i := slices.IndexFunc(policies, func(policy fields) bool { return policy.text("Name") == namespaceManagement })
	if i >= 0 {
		r.path += "/" + url.PathEscape(policies[i].text("ID"))
	}
	if change.sign == remove {
		if i < 0 {
			return nil
		}
		r.method = http.MethodDelete
	}
	return c.do(ctx, r, nil)
}

// writeNamespace writes either a namespace or its defaults, which can exist only after its policies and roles.
func (c *cluster) writeNamespace(ctx context.Context, change *change) error {
	if change.kind == kindNamespace && change.sign == create {
		return c.put(ctx, "namespace", change.scope, change.fields())
	}
	path := "namespace/" + url.PathEscape(change.id)
	var stored fields
	if err := c.get(ctx, path, change.scope, &stored); err != nil {
		return err
	}
	namespace := change.fields()
	namespace["ACLs"] = stored["ACLs"]
	if change.kind == kindNamespaceDefaults {
		namespace = prune(stored)
		namespace["ACLs"] = change.fields()
	}
	return c.put(ctx, path, change.scope, namespace)
}

func (c *cluster) writeCatalog(ctx context.Context, change *change) error {
	node, id, _ := strings.Cut(change.id, "\x00")
	body, path := fields{"Node": node}, "catalog/register"
	switch {
	case change.sign == remove:
		path = "catalog/deregister"
		if change.kind != kindNode {
			body[map[kind]string{kindService: "ServiceID", kindCheck: "CheckID"}[change.kind]] = id
		}
	case change.kind == kindNode:
		body = change.fields()
		body["NodeMeta"] = body["Meta"]
		delete(body, "Meta")
	default:
		body["SkipNodeUpdate"] = true
		body[map[kind]string{kindService: "Service", kindCheck: "Check"}[change.kind]] = scoped(change.object, change.fields())
	}
	return c.put(ctx, path, change.scope, body)
}

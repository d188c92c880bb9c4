//go:build ci || release

package controlplane

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/test/support/controlplane"
)

// command is change for commands of the admin.
func (a *access) command(script string) {
	a.t.Helper()
	a.change(func() error { return a.retry(script) })
}

// retry repeats commands of the admin that an election has interrupted, as on a busy machine. They may then fail because the first attempt
// has taken effect, so only the probes decide.
func (a *access) retry(script string) (result error) {
	repeated := false
	a.Await("servers that complete a command", 0, func() error {
		err := a.ignoreUnsaved(a.admin.try(script))
		if err != nil && strings.Contains(err.Error(), "Unexpected response code: 50") {
			a.logf("repeating %v", err)
			repeated = true
			return err
		}
		if !repeated {
			result = err
		}
		return nil
	})
	return result
}

// writeIntentions writes those of a callee as in the model. A caller is denied either by an intention or by the default.
func (a *access) writeIntentions(callee string) {
	entry := &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: callee}
	for _, caller := range callers {
		if a.granted[intention(caller, callee)] {
			entry.Sources = append(entry.Sources, &api.SourceIntention{Name: caller, Action: api.IntentionActionAllow})
		} else if a.rand.IntN(2) == 0 {
			entry.Sources = append(entry.Sources, &api.SourceIntention{Name: caller, Action: api.IntentionActionDeny})
		}
	}
	a.setEntry(entry)
}

func (a *access) setIntention(caller, callee string, allowed bool) {
	a.granted[intention(caller, callee)] = allowed
	a.change(func() error {
		a.writeIntentions(callee)
		return nil
	})
}

// moveDenial allows the one pair of services that is denied, and then denies another. More denials would hide the revocations.
func (a *access) moveDenial() {
	var allowed [][2]string
	for _, caller := range callers {
		for _, callee := range callees {
			if a.granted[intention(caller, callee)] {
				allowed = append(allowed, [2]string{caller, callee})
			} else {
				a.setIntention(caller, callee, true)
			}
		}
	}
	pair := allowed[a.rand.IntN(len(allowed))]
	a.setIntention(pair[0], pair[1], false)
}

func (a *access) toggleGuests() {
	var viewers []string
	a.granted[a.guests] = !a.granted[a.guests]
	if a.granted[a.guests] {
		viewers = append(viewers, a.guests)
	} else {
		a.granted["token of carol"] = false
	}
	a.command(fmt.Sprintf("echo 'viewers = %q' >setup.hcl; lictor setup -yes setup.hcl", viewers))
}

// replaceToken creates a static token, and then deletes the earlier ones.
func (a *access) replaceToken() {
	var token *api.ACLToken
	a.Await("a static token", 0, func() error {
		token = &api.ACLToken{AccessorID: uuid.New(), SecretID: uuid.New(), Roles: []*api.ACLLink{{Name: "lictor-viewer"}}}
		_, _, err := a.client.ACL().TokenCreate(token, nil)
		return a.ignoreUnsaved(err)
	})
	a.addToken(token.AccessorID, token.SecretID)
	for _, accessor := range a.static {
		if a.granted[accessor] {
			a.granted[accessor] = false
			a.command("consul acl token delete -accessor-id " + accessor)
		}
	}
	a.static = append(a.static, token.AccessorID)
}

// toggleBatch takes away or gives back the permission with which a role proves its tags.
func (a *access) toggleBatch() {
	a.revoked["batch"] = !a.revoked["batch"]
	action := `"iam:GetRole"`
	if a.revoked["batch"] {
		action = `"iam:GetUser"`
	}
	a.change(func() error {
		a.allow(new("batch"), action)
		return nil
	})
}

// logInAgain leaves a task without the token that has registered it, as its expiry does after some days. A deleted token interrupts the
// task's own calls.
func (a *access) logInAgain(task *taskrun.Task) {
	a.exempt[task.ID] = true
	a.change(func() error {
		a.Await("the deletion of the tokens", 0, func() error {
			tokens, _, err := a.client.ACL().TokenList(nil)
			for _, t := range tokens {
				if strings.Contains(t.Description, task.ID) || t.Description == "token created via login" { // the second kind is of probes
					_, failed := a.client.ACL().TokenDelete(t.AccessorID, nil)
					err = errors.Join(err, a.ignoreUnsaved(failed))
				}
			}
			return err
		})
		a.tokensOf(task)
		a.awaitProxies()
		return nil
	})
	a.exempt[task.ID] = false
	a.awaitProbes()
}

// awaitProxies waits until the servers know the newest task of each service, and all proxies have confirmed the revocations.
func (a *access) awaitProxies() {
	a.Await("the proxies", 0, func() error {
		for service, task := range a.tasks {
			passing, _, err := a.client.Health().Connect(service, "", true, nil)
			if !slices.ContainsFunc(passing, func(e *api.ServiceEntry) bool { return strings.Contains(e.Service.ID, task.ID) }) {
				return errors.Join(fmt.Errorf("task %s of %s does not pass", task.ID, service), err)
			}
		}
		var list revocation.List
		_, err := a.client.Raw().Query(revocation.Path, &list, nil)
		if len(list.Proxies) > 0 {
			return fmt.Errorf("%v", list.Proxies)
		}
		return err
	})
}

// revoke runs lictor revoke. On a busy machine the command may stop waiting for the proxies.
func (a *access) revoke(flags string) {
	a.t.Helper()
	a.change(func() error {
		err := a.retry("lictor revoke -yes " + flags + " || [ $? = 2 ]")
		a.awaitProxies()
		return err
	})
}

// revokeTask revokes a task that has logged in twice, beside a sibling. The task keeps running.
func (a *access) revokeTask() {
	service := a.pick(callers)
	task := a.tasks[service]
	a.logInAgain(task)
	a.copyLeaf(service)
	a.addCaller(service)
	a.awaitProbes()
	a.revoked[task.ID] = true
	a.revoke("-task " + task.ID)
}

// revokeService may close the open connections of the service's tasks, but fails none of their new ones.
func (a *access) revokeService() {
	service := a.pick(callers)
	a.copyLeaf(service)
	for _, serial := range a.leaves[service] {
		a.revoked[serial] = true
	}
	a.exempt[service] = true
	a.revoke("-service " + service)
	a.exempt[service] = false
	a.awaitProbes()
}

// revokePerson admits the one of two colleagues who is revoked, and then revokes the other.
func (a *access) revokePerson() {
	name, colleague := "alice", "bob"
	if a.revoked[name] {
		name, colleague = colleague, name
	}
	if a.revoked[colleague] {
		a.revoked[colleague] = false
		a.revoke("-undo -person " + colleague)
	}
	a.revoked[name] = true
	a.revoked["token of "+name] = true
	runbook, _, _ := strings.Cut(a.admin.block("revoke -person"), "#")
	a.revoke(strings.NewReplacer("lictor revoke ", "", "alice@example.com", name).Replace(runbook))
	a.command("lictor revoke -plan -person " + name + " | grep '(monitoring), which they read'")
}

// rotate moves the root to a new key. The old root stays trusted, so that only their revocation stops the copied certificates.
func (a *access) rotate() {
	key := a.AWS.CreateSigningKey(awslocal.DemoAccount, controlplane.Region)
	a.command(`echo '{"Provider": "aws-kms", "Config": {"KeyID": "` + key + `"}}' >ca.json; consul connect ca set-config -config-file ca.json`)
}

// endTrust refuses all certificates that were copied so far, also after a restore.
func (a *access) endTrust() {
	a.copyLeaf(a.pick(callers))
	a.rotate()
	for _, serials := range a.leaves {
		for _, serial := range serials {
			a.revoked[serial] = true
		}
	}
	a.command("consul connect ca rotation -end-trust")
	a.restore()
}

// killLeader returns once there is a new leader. ECS replaces the task during the next events.
func (a *access) killLeader() {
	leader, _ := a.Leader()
	kill(leader)
	a.awaitServers()
}

func (a *access) awaitServers() {
	a.Await("a write of the admin", 0, func() error { return a.ignoreUnsaved(a.admin.try("consul kv put written")) })
	a.awaitProxies()
	a.awaitProbes()
}

func (a *access) save() {
	a.AwaitSteady()
	a.saved = maps.Clone(a.granted)
	a.command("consul snapshot save saved.snap")
}

// restore returns to the grants of the snapshot. The command has to name each one that it gives back.
func (a *access) restore() {
	before := a.granted
	a.granted = maps.Clone(a.saved)
	a.change(func() error {
		a.restoring.Store(true)
		defer a.restoring.Store(false)
		a.hold(probePace) // until the probes have the fast pace
		a.admin.run("rm -f restored")
		err := a.retry("set -o pipefail; consul snapshot restore saved.snap 2>&1 | tee -a restored")
		out, readErr := a.admin.output("cat restored")
		a.must(readErr)
		for key, granted := range a.granted {
			names := strings.Split(strings.TrimPrefix(key, "token of "), " => ")
			if granted && !before[key] && !hasLineWith(out, names) {
				a.t.Errorf("SAFETY: the restore gives back %s, but has printed only:\n%s", key, out)
			}
		}
		a.hold(probePace)
		return err
	})
	a.awaitServers()
}

func hasLineWith(text string, names []string) bool {
	return slices.ContainsFunc(strings.Split(text, "\n"), func(line string) bool {
		return !slices.ContainsFunc(names, func(name string) bool { return !strings.Contains(line, name) })
	})
}

// killServers takes access away, and kills all servers at once.
func (a *access) killServers() {
	removals := []func(){a.revokePerson, a.moveDenial, a.replaceToken}
	for _, i := range a.rand.Perm(len(removals)) {
		removals[i]()
	}
	kill(a.Tasks()...)
	a.awaitServers()
	a.AwaitSteady()
}

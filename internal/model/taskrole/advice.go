package taskrole

import (
	"fmt"
	"strings"
)

// ListAdvice is the way that admits any role.
const ListAdvice = `list it under "roles" in the file of lictor setup or in the servers' stack`

// Advice returns the ways that would admit a denied role. The caller of a login sees it, so it does not depend on the list, and
// names only what the auth method trusts in the role's own account.
func (p *Policy) Advice(arn string, tags map[string]string) string {
	role, _ := ParseRole(arn)
	clusters, path := p.ClustersFor(arn), p.PathFor(arn)
	if len(clusters) == 0 && path == "" {
		return "neither tags nor a path admit roles of account " + role.Account + "; to admit this role, " + ListAdvice
	}
	if other := p.OtherCluster(tags); other != "" {
		return fmt.Sprintf("its tag %s is %q, but this cluster is %q; check the servers' address, or correct the tag, or %s",
			TagCluster, other, p.clusters[0], ListAdvice)
	}
	byTags := `set "cluster" there and tag the role with ` + TagCluster
	if len(clusters) > 0 {
		byTags = "tag it with " + missingTags(tags, clusters[0])
	}
	advice := "to admit this role, " + ListAdvice + ", or " + byTags
	if path != "" {
		advice += "; or use a role under the path " + path
	}
	return advice
}

// PathFor returns the first path under which the roles in the account of arn are trusted, "" for none.
func (p *Policy) PathFor(arn string) string {
	role, _ := ParseRole(arn)
	for _, bound := range p.bound {
		if path, ok := strings.CutPrefix(bound, "arn:"+role.Partition+":iam::"+role.Account+":role"); ok && strings.HasSuffix(path, "*") {
			return strings.TrimSuffix(path, "*")
		}
	}
	return ""
}

func missingTags(tags map[string]string, cluster string) string {
	var missing []string
	describe := func(key, value string) {
		text := key + "=" + value
		for other := range tags {
			if other != key && strings.EqualFold(other, key) { // IAM would keep the old spelling
				text += " (first remove " + other + ": the key must be in lower case)"
			}
		}
		missing = append(missing, text)
	}
	if tags[TagCluster] != cluster {
		describe(TagCluster, cluster)
	}
	if tags[TagServiceName] == "" {
		describe(TagServiceName, "SERVICE")
	}
	return strings.Join(missing, " and ")
}

package inspect

import "slices"

// The descriptions of the security groups that come with managed servers, in Terraform and in CloudFormation.
const (
	serverGroupDescription = "Lictor servers"
	taskGroupDescription   = "Tasks in the Lictor mesh"
)

// ManagedGroup returns the security group of an interface that has come with managed servers, for themselves or for tasks.
func (n *Network) ManagedGroup(i *NetworkInterface) (SecurityGroup, bool) {
	for _, id := range i.Groups {
		if g := n.groups[id]; g.Description == serverGroupDescription || g.Description == taskGroupDescription {
			return g, true
		}
	}
	return SecurityGroup{}, false
}

// IsOfCloudFormation reports whether a stack has created the group.
func (g SecurityGroup) IsOfCloudFormation() bool {
	return slices.Contains(g.TagKeys, "aws:cloudformation:stack-id")
}

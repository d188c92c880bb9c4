"""The blocks of docs/start/aws.md in a stack with the roles and the namespace that docs/ecs/terraform.md describes. Run it with
.ci/terraform team.py."""

import fnmatch
import json
import os
import re
import shutil
import tempfile
from pathlib import Path
from typing import Any

import flow
import rollback

ACCOUNT = "123456789012"
SERVERS = "module.control_plane.aws_ecs_task_definition.server"
SERVERS_SERVICE = "module.control_plane.aws_ecs_service.server"

SETTINGS = """
module "control_plane" {
  execution_roles     = [aws_iam_role.execution.name, aws_iam_role.reports.name]
  cloud_map_namespace = aws_service_discovery_private_dns_namespace.shop
}

module "mesh" {
  mesh     = merge(module.control_plane.mesh, { sidecar_log_group = module.control_plane.mesh.log_group })
  services = local.services
}
"""

# A role with managed_policy_arns is listed too.
LISTED = SETTINGS.replace("reports.name]", "reports.name, aws_iam_role.managed.name]")

FAMILIES = "web", "api", "stock", "worker", "reports"

NEW_ROLE = """
resource "aws_iam_role" "mail" {
  assume_role_policy = local.trust
  tags               = { "lictor.cluster" = "lictor", "consul.hashicorp.com.service-name" = "mail" }
}
"""

NEW_ENTRY = """
locals {
  new_definitions = { mail = { task = aws_iam_role.mail.arn, execution = aws_iam_role.execution.arn } }
  new_services    = { mail = { container_definitions = local.server, iam_roles = { task = aws_iam_role.mail.arn } } }
}
"""


def guide_blocks() -> str:
    """Returns the guide's two modules, with the values of the team's stack."""
    blocks = re.findall(r"^module .*?^}\n", Path("docs/start/aws.md").read_text(), re.DOTALL | re.MULTILINE)
    text = re.sub(r"git::URL//deploy/terraform/(.*)\?ref=RELEASE", r"../modules/\1", "\n".join(blocks))
    for placeholder, value in {
        '"vpc-0a"': "aws_vpc.main.id",
        '["subnet-0a", "subnet-0b", "subnet-0c"]': "aws_subnet.private[*].id",
        '"sg-0a"': "aws_vpc.main.default_security_group_id",
    }.items():
        assert placeholder in text, f"the guide's blocks have no {placeholder}"
        text = text.replace(placeholder, value)
    return text


def allows(documents: list[Any], action: str, resource: str) -> bool:
    """Evaluates policies that deny nothing. It ignores their conditions."""

    def matches(value: str, patterns: str | list[str]) -> bool:
        return any(fnmatch.fnmatchcase(value, pattern) for pattern in ([patterns] if isinstance(patterns, str) else patterns))

    return any(matches(action, s["Action"]) and matches(resource, s["Resource"]) for document in documents for s in document["Statement"])


class Team(flow.Example):
    def __init__(self, directory: str, moto: str) -> None:
        flow.Directory.__init__(self, os.path.join(directory, "team"), moto)
        shutil.copytree("deploy/terraform", os.path.join(directory, "modules"))
        shutil.copytree("test/interop/terraform/team", self.dir)
        self.write("lictor.tf", guide_blocks())
        self.write("lictor_override.tf", LISTED)

    def remove(self, *names: str) -> None:
        for name in names:
            os.remove(os.path.join(self.dir, name))

    def plan(self, what: str) -> dict[str, list[str]]:
        """Returns the actions of a plan by address, and leaves the plan in the file plan."""
        self.terraform("planned " + what, "plan", "-refresh=false", "-out=plan")
        changes = json.loads(self.run("terraform", "show", "-json", "plan"))["resource_changes"]
        return {r["address"]: r["change"]["actions"] for r in changes if r["change"]["actions"] not in (["no-op"], ["read"])}

    def role_policies(self, arn: str) -> list[Any]:
        iam = self.aws("iam")
        role = arn.split("/")[-1]
        names = iam.list_role_policies(RoleName=role)["PolicyNames"]
        documents: list[Any] = [iam.get_role_policy(RoleName=role, PolicyName=name)["PolicyDocument"] for name in names]
        for policy in iam.list_attached_role_policies(RoleName=role)["AttachedPolicies"]:
            version = iam.get_policy(PolicyArn=policy["PolicyArn"])["Policy"]["DefaultVersionId"]
            documents.append(iam.get_policy_version(PolicyArn=policy["PolicyArn"], VersionId=version)["PolicyVersion"]["Document"])
        return documents

    def secret_policies(self, arn: str) -> list[Any]:
        """Returns the policy of a secret, if it has one. That must admit this account, and no other."""
        text = self.aws("secretsmanager").get_resource_policy(SecretId=arn).get("ResourcePolicy")
        if not text:
            return []
        statement, = json.loads(text)["Statement"]
        assert statement["Principal"] == {"AWS": "*"}, text
        assert statement["Condition"] == {"StringEquals": {"aws:PrincipalAccount": ACCOUNT}}, text
        return [json.loads(text)]

    def denied_requests(self, family: str) -> list[str]:
        """Returns the requests for the start of a sidecar that AWS would deny. moto starts no tasks."""
        definition = self.aws("ecs").describe_task_definition(taskDefinition=family)["taskDefinition"]
        sidecar, = (c for c in definition["containerDefinitions"] if c["name"] == "consul-ecs-sidecar")
        secret, = (s["valueFrom"] for s in sidecar["secrets"])
        group = sidecar["logConfiguration"]["options"]["awslogs-group"]
        repository = sidecar["image"].split("/", 1)[1].split(":")[0]

        execution = self.role_policies(definition["executionRoleArn"])
        requests = [
            (execution + self.secret_policies(secret), "secretsmanager:GetSecretValue", secret),
            (execution, "ecr:GetAuthorizationToken", "*"),
            (execution, "ecr:BatchGetImage", f"arn:aws:ecr:{flow.REGION}:{ACCOUNT}:repository/{repository}"),
            (execution, "logs:CreateLogStream", f"arn:aws:logs:{flow.REGION}:{ACCOUNT}:log-group:{group}:log-stream:a"),
            (self.role_policies(definition["taskRoleArn"]), "iam:GetRole", definition["taskRoleArn"]),
        ]
        return [f"{family}: {action}" for policies, action, resource in requests if not allows(policies, action, resource)]

    def check_tasks_start(self) -> None:
        denied = [request for family in FAMILIES for request in self.denied_requests(family)]
        assert not denied, denied

    def apply_twice(self) -> None:
        """The second apply takes Lictor's policy from the role with managed_policy_arns, and its tasks still start."""
        self.init()
        out = self.terraform("applied", "apply", "-auto-approve")
        assert "Check block assertion failed" not in out, out
        self.check_tasks_start()

        self.terraform("applied again", "apply", "-auto-approve")
        attached = self.aws("iam").list_attached_role_policies(RoleName="shop-managed")["AttachedPolicies"]
        assert [policy["PolicyName"] for policy in attached] == ["AmazonECSTaskExecutionRolePolicy"], attached
        self.check_tasks_start()

        secrets = self.aws("secretsmanager").list_secrets()["SecretList"]
        readable, = (secret["Name"] for secret in secrets if self.secret_policies(secret["ARN"]))
        assert readable.startswith("lictor-ca-cert-"), readable

    def join(self) -> None:
        """Without that role in execution_roles, the next plan is empty."""
        self.write("lictor_override.tf", SETTINGS)
        self.terraform("no change", "plan", "-detailed-exitcode", "-out=plan")
        self.terraform("saved the refreshed state", "apply", "plan")  # the later plans do not refresh

        for family in FAMILIES:
            definition = self.aws("ecs").describe_task_definition(taskDefinition=family)["taskDefinition"]
            sidecar, = (c for c in definition["containerDefinitions"] if c["name"] == "consul-ecs-sidecar")
            variables = {variable["name"]: variable["value"] for variable in sidecar["environment"]}
            assert variables["CONSUL_HTTP_ADDR"] == "https://lictor.shop.internal:8501", variables
            assert ("CONSUL_ECS_ROLLBACK" in variables) == (family != "worker"), variables
            assert sidecar["logConfiguration"]["options"]["awslogs-group"] == "/ecs/lictor/tasks", sidecar

    def add_and_remove_entry(self) -> None:
        policy = 'module.mesh.module.sidecar["mail"].aws_iam_role_policy.sidecar["task"]'
        own = ["aws_iam_role.mail", 'aws_ecs_task_definition.service["mail"]', policy]
        self.write("mail.tf", NEW_ROLE)
        self.write("mail_override.tf", NEW_ENTRY)
        changes = self.plan("a new entry")
        assert changes == {address: ["create"] for address in own}, changes
        self.terraform("added the entry", "apply", "plan")

        self.remove("mail.tf", "mail_override.tf")
        changes = self.plan("its removal")
        assert changes == {address: ["delete"] for address in own}, changes
        self.terraform("removed the entry", "apply", "plan")

    def change_servers(self) -> None:
        """The list of roles refers to a role that has both outputs."""
        settings = 'cpu = 1024\n memory = 2048\n roles = { (aws_iam_role.worker.arn) = ["worker"] }'
        self.write("servers_override.tf", f'module "control_plane" {{\n {settings}\n}}\n')
        changes = self.plan("other servers")
        assert changes == {SERVERS: ["create", "delete"], SERVERS_SERVICE: ["update"]}, changes
        self.remove("servers_override.tf")

    def keep_namespace(self) -> None:
        cloud_map = self.aws("servicediscovery")
        namespace, = cloud_map.list_namespaces()["Namespaces"]
        service, = cloud_map.list_services()["Services"]
        assert (service["Name"], service["DnsConfig"]["NamespaceId"]) == ("lictor", namespace["Id"]), service

        shared = "merge(aws_service_discovery_private_dns_namespace.shop, { arn = %s })"
        for setting, want in {
            "cloud_map_namespace = null": flow.GUARD + "[0] has lifecycle.prevent_destroy set",
            'domain = "lictor.internal"': "cannot be combined with domain",
            "cloud_map_namespace = " + shared % json.dumps(namespace["Arn"].replace(ACCOUNT, "210987654321")): "must be in the account",
        }.items():
            self.write("namespace_override.tf", f'module "control_plane" {{ {setting} }}\n')
            errors = self.refused("plan", "-refresh=false", "-target=module.control_plane")
            assert want in errors, errors
        self.remove("namespace_override.tf")

    def warn_of_shared_vpc(self) -> None:
        """moto cannot share a VPC, so it only reports another owner of the subnets."""
        # After flow, whose variables moto reads when it is imported.
        from moto.ec2.models.subnets import Subnet

        Subnet.owner_id = property(lambda _: "210987654321")
        self.write("second.tf", """
module "second" {
  source  = "../modules/control-plane"
  name    = "second"
  cluster = aws_ecs_cluster.prod.arn
  vpc     = aws_vpc.main.id
  subnets = aws_subnet.private[*].id
}
""")
        self.init()
        out = " ".join(self.terraform("planned servers in a shared VPC", "plan", "-refresh=false").split())
        assert re.findall(r"Route 53 will refuse to create the zone (\S+)", out) == ["second.internal"], out[-3000:]


def main() -> None:
    flow.REGION = "us-west-2"  # as in the guide
    moto, endpoint = flow.start_moto()
    with tempfile.TemporaryDirectory() as directory:
        team = Team(directory, endpoint)
        team.apply_twice()
        team.join()
        team.add_and_remove_entry()
        team.change_servers()
        team.keep_namespace()
        team.warn_of_shared_vpc()
        rollback.check(directory, endpoint, want_error=rollback.STOP_REASON)
    moto.stop()


if __name__ == "__main__":
    main()

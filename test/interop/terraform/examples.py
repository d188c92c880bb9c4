"""States of the last release's examples under today's, and the mistakes that a plan reports in an account that is in use. Its arguments are
those of flow.py. It needs a clone with its history."""

import concurrent.futures
import json
import os
import re
import shutil
import subprocess
import tempfile

import flow

RELEASE = "72fe93b2"


class Released(flow.Example):
    def __init__(self, directory: str, moto: str, name: str) -> None:
        self.root, self.label = os.path.join(directory, name), name
        flow.Directory.__init__(self, os.path.join(self.root, name), moto)
        os.mkdir(self.root)
        archive = subprocess.run(["git", "archive", RELEASE + ":deploy/terraform"], capture_output=True, check=True).stdout
        subprocess.run(["tar", "-x", "-C", self.root], input=archive, check=True)
        self.network()

    def upgrade(self) -> None:
        """Only task definitions are replaced, only the rule for port 9090 is deleted, and the demo keeps its names in the mesh."""
        self.init()
        self.terraform(self.label + ": applied", "apply", "-auto-approve")
        names = self.mesh_names()
        shutil.copytree("deploy/terraform", self.root, dirs_exist_ok=True)
        self.init()
        self.terraform(self.label + ": planned the upgrade", "plan", "-out=plan")
        changes = json.loads(self.run("terraform", "show", "-json", "plan"))["resource_changes"]
        deleted = {r["address"] for r in changes if "delete" in r["change"]["actions"] and r["type"] != "aws_ecs_task_definition"}
        assert deleted == {"module.services.aws_vpc_security_group_ingress_rule.operators[0]"}, deleted
        self.terraform(self.label + ": upgraded", "apply", "plan")
        self.terraform(self.label + ": no change", "plan", "-detailed-exitcode")

        state = self.run("terraform", "state", "pull")
        assert len(names) == 2 and self.mesh_names() == names, state
        assert json.loads(state)["outputs"]["mesh"]["value"]["ecs_clusters"], state

    def mesh_names(self) -> set[str]:
        return set(re.findall(r'"consul.hashicorp.com.service-name": "([^"]+)"', self.run("terraform", "state", "pull")))


class Mistakes(flow.Example):
    def check(self) -> None:
        """The account has a team's cluster, and the servers lictor of another state."""
        self.aws("ecs").create_cluster(clusterName="team")
        ec2 = self.aws("ec2")
        vpc = ec2.create_vpc(CidrBlock="10.7.0.0/16")["Vpc"]["VpcId"]
        own = ec2.create_subnet(VpcId=vpc, CidrBlock="10.7.0.0/24")["Subnet"]["SubnetId"]
        default = ec2.describe_subnets(Filters=[{"Name": "default-for-az", "Values": ["true"]}])["Subnets"][0]["SubnetId"]
        self.init()
        for variables, wanted in [
            (["cluster=team"], ["Set existing_cluster = true"]),
            (["existing_cluster=true"], ["the name lictor is taken"]),
            (["existing_cluster=true", "cluster=typo", "subnets=" + json.dumps([own, default])], ["no ECS cluster typo", "all be in one VPC"]),
            (["cluster=new", "subnets=" + json.dumps([own])], ["DNS hostnames in " + vpc]),
        ]:
            errors = self.refused("plan", *["-var=" + variable for variable in variables])
            assert all(text in errors for text in wanted), (variables, errors)
            print("refused", variables, flush=True)


def main() -> None:
    moto, endpoint = flow.start_moto()
    with tempfile.TemporaryDirectory() as directory, concurrent.futures.ThreadPoolExecutor() as pool:  # they mostly wait
        for done in [pool.submit(Released(directory, endpoint, name).upgrade) for name in ("example", "example-private")]:
            done.result()
        Mistakes(os.path.join(directory, "new"), endpoint).check()
    moto.stop()


if __name__ == "__main__":
    main()

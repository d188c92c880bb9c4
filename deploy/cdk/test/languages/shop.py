"""The same app as shop.ts. It passes every property that the library has."""

from aws_cdk import App, CfnOutput, Environment, Stack, Tags
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_ecs as ecs
from aws_cdk import aws_ecs_patterns as patterns
from aws_cdk import aws_iam as iam
from aws_cdk.aws_applicationautoscaling import Schedule
from lictor_cdk import Controller, ControlPlane, Mesh, ScheduledTarget, ServiceTarget

arn = "arn:aws:iam::123456789012"
registry = "123456789012.dkr.ecr.us-west-2.amazonaws.com"
env = Environment(account="123456789012", region="us-west-2")
app = App()
image = ecs.ContainerImage.from_registry("app:1")


def definition(stack: Stack, name: str, task_role: iam.IRole | None = None) -> ecs.FargateTaskDefinition:
    task = ecs.FargateTaskDefinition(stack, name, task_role=task_role)
    task.add_container("app", image=image, port_mappings=[ecs.PortMapping(container_port=8080)])
    return task


base = Stack(app, "Base", env=env)
vpc = ec2.Vpc(base, "Vpc", nat_gateways=1)
cluster = ecs.Cluster(base, "Cluster", vpc=vpc)
cluster.add_capacity("Hosts", instance_type=ec2.InstanceType("m5.large"))
listed = iam.Role(base, "Listed", assumed_by=iam.ServicePrincipal("ecs-tasks.amazonaws.com"))
servers = ControlPlane(
    base,
    "Lictor",
    name="prod",
    cluster=cluster,
    consul_image=f"{registry}/consul:1",
    consul_ecs_image=f"{registry}/consul-ecs:1",
    consul_ecs_envoy_image=f"{registry}/envoy:1",
    name_ports=[9090],
    permissions_boundary_arn=f"{arn}:policy/Boundary",
    admins=[f"{arn}:role/Admin"],
    operators=[f"{arn}:role/Operator"],
    namespace_operators={f"{arn}:role/Shop": ["shop"]},
    viewers=[f"{arn}:role/Viewer"],
    call_as={f"{arn}:role/Developer": ["developers"]},
    controllers=[
        Controller(role="arn:aws:iam::999999999999:role/c", cluster="arn:aws:ecs:eu-west-1:999999999999:cluster/b", partition="p")
    ],
    strict=True,
    allow_rollback=False,
    unique_audit_log=True,
    audit_reports=False,
    suppress_findings=True,
    execution_roles=[iam.Role.from_role_name(base, "Execution", "execution")],
    published_consul_ecs=[f"{arn}:role/Published"],
    vpc_subnets=ec2.SubnetSelection(subnet_type=ec2.SubnetType.PUBLIC),
    roles={listed.role_arn: ["worker"], f"{arn}:role/Edge": ["api-gateway:edge"]},
    parameters={"Servers": "5", "Partition": "default"},
)
Tags.of(servers.template.get_resource("ServerRole")).add("team", "platform")
CfnOutput(base, "Token", value=servers.output("ManagementTokenSecret"))
mesh = servers.mesh

shop = Stack(app, "Shop", env=env)
web_image = patterns.ApplicationLoadBalancedTaskImageOptions(image=image)
web = patterns.ApplicationLoadBalancedFargateService(shop, "Web", cluster=cluster, task_image_options=web_image)
mesh.add(
    web,
    name="web",
    rollback=True,
    load_balancer_port=20080,
    load_balancer_port_name="sidecar",
    upstreams=["cache:6379"],
    environment={"CONSUL_ECS_LOG_LEVEL": "debug"},
)

api = ecs.FargateService(shop, "Api", cluster=cluster, task_definition=definition(shop, "ApiTask"))
mesh.add(
    api,
    name="api",
    port=8080,
    ports=["http:8080", "grpc:9090"],
    name_ports=[8080, 9090],
    listen="loopback",
    outside="closed",
    proxy="envoy",
    apps=["app"],
    namespace="shop",
    partition="default",
    drain=False,
)
db = ec2.SecurityGroup(shop, "Db", vpc=vpc)
db.connections.allow_from(api, ec2.Port.tcp(5432))

worker = ecs.FargateService(shop, "Worker", cluster=cluster, task_definition=definition(shop, "WorkerTask", listed))
mesh.add(
    ServiceTarget(service=worker),
    name="worker",
    tag_role=False,
    grant_execution_role=False,
    sidecar_log_group="none",
    harden=False,
    agents_wait=False,
    start_timeout=0,
)

schedule = Schedule.expression("rate(1 hour)")
job_image = patterns.ScheduledFargateTaskImageOptions(image=image)
job = patterns.ScheduledFargateTask(shop, "Job", cluster=cluster, schedule=schedule, scheduled_fargate_task_image_options=job_image)
mesh.add(job, name="job", port=0)
report = patterns.ScheduledFargateTask(shop, "Report", cluster=cluster, schedule=schedule, scheduled_fargate_task_image_options=job_image)
mesh.add(ScheduledTarget(task_definition=report.task_definition, event_rule=report.event_rule), name="report")

other = Stack(app, "Other", env=env)
hosted = ecs.Ec2TaskDefinition(other, "Hosted", network_mode=ecs.NetworkMode.AWS_VPC)
exported = Mesh.from_exports(other, "Exported", name="prod", consul_ecs_image=f"{registry}/consul-ecs:1")
exported.add(hosted, name="hosted", transparent=True)
hosted.add_container("app", image=image, memory_limit_mib=128)
existing = Mesh(
    other,
    "Existing",
    name="test",
    server_addr="https://server.test.internal:8501",
    server_id="test",
    ca_secret="arn:aws:ssm:us-west-2:123456789012:parameter/ca",
    consul_ecs_image="consul-ecs:1",
    task_security_group="sg-0123456789abcdef0",
    known_clusters=[cluster.cluster_arn],
    server_vpc_id=vpc.vpc_id,
    rollback=True,
    sidecar_log_group="/ecs/test/tasks",
)
existing.add(definition(other, "Batch"), name="batch")
CfnOutput(other, "Group", value=existing.task_security_group or "")

app.synth()

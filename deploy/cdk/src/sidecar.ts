import { Token, Tokenization } from 'aws-cdk-lib';
import { type AgentOrder, orderAgents } from './agents';
import { applications, type Container, finishes, followed, maps, reportsHealth } from './application';
import { type CpuMove, cpuMove, validateCpuSum, withMeshCpu, withoutMovedCpu } from './cpu-shares';
import { ownLogGroup, sidecarLogs } from './logs';
import { isDoubtfulUpstream, type MeshProps, type ServiceOptions, sidecarImage } from './options';
import { portOf, type Ports, taskPorts } from './ports';
import { rollbackHealthCheck, validateRollback } from './rollback';
import { binaryMount, traceChanges } from './trace';

/** The user of the images. AWS Config takes a container without a user for root. */
const imageUser = '65532';
const portStart = 'net.ipv4.ip_unprivileged_port_start';

const unknownReadiness =
  'Without a load balancer, the mesh calls a task as soon as its port is open. If the application listens ' +
  'before it is ready, those calls fail, and rollback takes a good revision for a bad one: give its container a healthCheck that ' +
  'passes only when it is ready.';

interface Variable {
  readonly name: string;
  readonly value?: string;
}

/** A task definition at synthesis. */
export interface Task {
  readonly containers: Container[];
  /** Without memory for the task, ECS requires it of each container. */
  readonly hasMemory: boolean;
  /** The cpu of the task itself, which can be a token. */
  readonly cpu?: string;
  /** The ports to which load balancers send requests. */
  readonly balancedPorts: (number | undefined)[];
  readonly region: string;
  /** The services.yaml from which namePorts come, for errors. */
  readonly portsFile?: string;
  readonly warn: (id: string, message: string) => void;
}

/** Returns a task's containers as `lictor task-definition -kind sidecar` writes them. */
export function withSidecar(task: Task, mesh: MeshProps, options: ServiceOptions): Container[] {
  const { containers } = task;
  const existing = containers.find((c) => /^consul-(ecs-.*|dataplane|client)$/.test(c.name));
  if (existing) throw new Error(`the task is already in a mesh: remove the container ${existing.name}`);
  const appMesh = containers.find((c) => /["/]aws-appmesh-envoy[:@"]/.test(JSON.stringify(c.image)));
  if (appMesh) throw new Error(`the task is in App Mesh: remove the container ${appMesh.name} and the dependencies on it`);
  const apps = applications(containers, options.apps);
  if (!apps[0]) throw new Error('the task has no application container');
  const derived = taskPorts(containers, apps, options, task.portsFile);
  const ports = { ...derived, optional: derived.optional.filter((port) => !task.balancedPorts.includes(port)) };
  const synced = followed(containers, apps, ports.service);
  if (options.rollback) validateRollback(synced, options);
  if (options.meshCpu) validateCpuSum(containers, options.meshCpu, task.cpu);
  const move = options.meshCpu ? undefined : cpuMove(containers, apps);
  const balanced = [ports.service, ...ports.named.map(portOf), ...ports.shared].find((port) => task.balancedPorts.includes(port));
  if (balanced && options.outside === 'closed') {
    throw new Error(`outside: with 'closed' the load balancer cannot reach port ${balanced}: remove outside, or the load balancer`);
  }
  if (options.rollback && !options.loadBalancerPort && !balanced && !apps.some(reportsHealth)) task.warn('readiness', unknownReadiness);
  for (const upstream of options.upstreams?.filter(isDoubtfulUpstream) ?? []) {
    const form = 'name[.namespace[.partition]]:LOCAL_PORT[:datacenter]';
    task.warn('upstreams', `An upstream is ${form}, without a host name or protocol: check ${upstream}.`);
  }

  const intercepts = ports.names.length > 0 || options.transparent === true;
  const order: AgentOrder = intercepts && options.agentsWait !== false
    ? orderAgents(containers, apps[0], ownLogGroup(options) !== undefined)
    : { waiting: [], afterRouter: [], logSource: apps[0] };
  if (order.router && !order.waiting.includes(order.router)) {
    task.warn('logRouter', 'The log router starts before the sidecar, so its first connections bypass the mesh: give it its own logging.');
  }
  const lowPortsReserved = containers.some((c) => c.systemControls?.some((s) => s.namespace === portStart && s.value !== '0'));
  const root = intercepts || (ports.low && (lowPortsReserved || options.harden === false));
  const { user, readonlyRootFilesystem } = hardening(options);
  const portName = options.loadBalancerPortName || undefined;
  const sidecar: Container = {
    name: 'consul-ecs-sidecar',
    image: sidecarImage(mesh, options),
    essential: true,
    command: ['sidecar'],
    user: root ? '0' : user,
    readonlyRootFilesystem: intercepts ? undefined : readonlyRootFilesystem,
    systemControls: ports.low && !root ? [{ namespace: portStart, value: '0' }] : undefined,
    portMappings: ports.second ? [{ name: portName, containerPort: ports.second, protocol: 'tcp' }] : undefined,
    environment: environment(mesh, options, ports, synced, move),
    secrets: mesh.caSecret ? [{ name: 'CONSUL_CACERT_PEM', valueFrom: mesh.caSecret }] : undefined,
    healthCheck: { command: ['CMD', 'consul-ecs', 'health'], interval: 5, retries: 10, startPeriod: 60 },
    mountPoints: options.listen === 'trace' ? [{ ...binaryMount, readOnly: false }] : undefined,
    linuxParameters: options.transparent ? { capabilities: { add: ['NET_ADMIN'], drop: [] } } : undefined,
    memoryReservation: task.hasMemory ? undefined : { builtin: 48, envoy: 144 }[options.proxy ?? 'builtin'],
    logConfiguration: sidecarLogs(task, order.logSource, options),
  };
  const added = ports.service !== 0 && options.drain !== false ? [sidecar, drain(task, apps, sidecar, ports, options)] : [sidecar];
  if (containers.length + added.length > 10) throw new Error('ECS allows ten containers, and the mesh adds two, or one with drain: false');

  const traced = traceChanges(containers, apps, ports, options);
  for (const { name } of [...traced.keys()].filter((c) => !c.entryPoint?.length)) {
    task.warn('entryPoint', `listen: 'trace' replaces the ENTRYPOINT of the image of "${name}". If it has one, copy it to entryPoint.`);
  }
  const own = containers.map((c) => {
    const awaited = [];
    if (order.router && order.afterRouter.includes(c)) awaited.push({ containerName: order.router.name, condition: 'START' });
    if (apps.includes(c) || order.waiting.includes(c)) awaited.push({ containerName: sidecar.name, condition: 'HEALTHY' });
    const changed = withoutMovedCpu(c, move);
    return awaited.length > 0 ? { ...changed, ...traced.get(c), dependsOn: [...(c.dependsOn ?? []), ...awaited] } : changed;
  });
  return [...own, ...withMeshCpu(added, move?.units ?? options.meshCpu ?? 0)];
}

function hardening(options: ServiceOptions): { user?: string; readonlyRootFilesystem?: boolean } {
  return options.harden === false ? {} : { user: imageUser, readonlyRootFilesystem: true };
}

/** Returns the container that ECS stops first, so that callers have removed the instance when the application stops. */
function drain(task: Task, apps: Container[], sidecar: Container, ports: Ports, options: ServiceOptions): Container {
  // Without a check of the port, ECS would stop the old tasks of a deployment once the new sidecars are healthy.
  const checked =
    apps.every((c) => c.healthCheck || finishes(c, task.containers)) || apps.some((c) => reportsHealth(c) && maps(c, ports.service));
  const command = ['CMD', 'consul-ecs', 'health', '-application'];
  const portCheck = checked ? undefined : { command, interval: 10, retries: 10, startPeriod: 300 };
  const healthPort = options.environment?.CONSUL_ECS_HEALTH_PORT;
  return {
    name: 'consul-ecs-drain',
    image: sidecar.image,
    essential: true,
    command: ['drain'],
    ...hardening(options),
    environment: healthPort ? [{ name: 'CONSUL_ECS_HEALTH_PORT', value: healthPort }] : undefined,
    dependsOn: apps.map((c) => ({ containerName: c.name, condition: 'START' })),
    healthCheck: options.rollback ? rollbackHealthCheck(task.containers) : portCheck,
    memoryReservation: task.hasMemory ? undefined : 16,
    logConfiguration: sidecar.logConfiguration,
  };
}

function environment(mesh: MeshProps, options: ServiceOptions, ports: Ports, synced: Container[], move?: CpuMove): Variable[] {
  const unnamed = ports.shared.some((port) => !ports.named.map(portOf).includes(port)); // the sidecar finds the named ones itself
  const variables: Record<string, string | undefined> = {
    CONSUL_HTTP_ADDR: mesh.serverAddr,
    CONSUL_ECS_SERVICE: options.name,
    CONSUL_ECS_PORT: ports.named.join(',') || (ports.service === 0 ? '' : Tokenization.stringifyNumber(ports.service)),
    CONSUL_ECS_NAME_PORTS: ports.names.map((port) => Tokenization.stringifyNumber(port)).join(','),
    CONSUL_ECS_LISTEN: options.listen,
    CONSUL_ECS_OUTSIDE: options.outside === 'closed' ? 'closed' : '',
    CONSUL_ECS_LOAD_BALANCER_PORT: options.loadBalancerPort ? String(options.loadBalancerPort) : '',
    CONSUL_ECS_UPSTREAMS: options.upstreams?.join(','),
    CONSUL_ECS_HEALTH_SYNC: synced.map((c) => Token.asString(c.name)).join(','),
    CONSUL_ECS_ROLLBACK: options.rollback ? 'true' : '',
    CONSUL_ECS_NAMESPACE: options.namespace ?? (options.partition && 'default'),
    CONSUL_ECS_PARTITION: options.partition ?? (options.namespace && 'default'),
    CONSUL_ECS_PROXY: options.proxy === 'envoy' ? 'envoy' : '',
    CONSUL_ECS_TRANSPARENT: options.transparent ? 'true' : '',
    CONSUL_ECS_SERVER_ID: mesh.serverId,
    CONSUL_ECS_BINARY_DIR: options.listen === 'trace' ? binaryMount.containerPath : '',
    // Without the option, environment may have this variable.
    ...(options.startTimeout === undefined ? {} : { CONSUL_ECS_START_TIMEOUT: Tokenization.stringifyNumber(options.startTimeout) }),
    ...(unnamed ? { CONSUL_ECS_CONFIG_JSON: JSON.stringify({ application: { ports: ports.shared } }) } : {}),
    LICTOR_MOVED_CPU: move && `${Token.asString(move.from.name)}:${move.units}`, // for lictor leave
  };
  const repeated = Object.keys(options.environment ?? {}).find((name) => name in variables);
  if (repeated) throw new Error(`environment: ${repeated} follows from the options and the containers: remove it`);
  const all = { ...variables, LICTOR_OPTIONAL_PORTS: ports.optional.join(','), ...options.environment }; // environment may override it
  return Object.entries(all).flatMap(([name, value]) => (value ? [{ name, value }] : []));
}

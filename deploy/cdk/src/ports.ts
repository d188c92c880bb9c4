import { Token } from 'aws-cdk-lib';
import { type Container, isAgent, mappedPorts, maps } from './application';
import type { ServiceOptions } from './options';

/** The ports of a task. */
export interface Ports {
  /** The service's default port, or 0. */
  readonly service: number;
  /** The service's named ports as NAME:PORT, the default first. */
  readonly named: string[];
  /** The service's ports that belong to helper containers, and do not decide its health. */
  readonly optional: number[];
  /** The name ports, sorted. */
  readonly names: number[];
  /** The task's other ports that are name ports too. */
  readonly shared: number[];
  /** The load balancer's port if it is not the service's, or 0. The sidecar's container maps it. */
  readonly second: number;
  /** Whether the sidecar may bind a port below 1024, beside the name ports. */
  readonly low: boolean;
}

/** Returns the number in NAME:PORT. */
export function portOf(text: string): number {
  return Number(text.split(/[:/]/)[1]);
}

/** Returns the service's default port, if the options have it. */
export function configuredPort(options: ServiceOptions): number | undefined {
  return options.port ?? options.ports?.map(portOf)[0];
}

/** Returns the service's default port, or 0. */
export function servicePort(apps: Container[], options: ServiceOptions): number {
  return configuredPort(options) ?? onlyPort(apps);
}

/** Derives a task's ports, and throws if they conflict. file is the services.yaml from which namePorts come, if they do. */
export function taskPorts(containers: Container[], apps: Container[], options: ServiceOptions, file?: string): Ports {
  const named = (options.ports ?? []).map((p) => p.toLowerCase());
  const numbers = named.map(portOf);
  const service = servicePort(apps, options);
  if (named.length > 0 && !numbers.includes(service)) throw new Error(`port: ${service} is not among ports: add it there as NAME:PORT`);
  if (new Set(named.flatMap((p) => p.split(':'))).size < 2 * named.length) throw new Error('ports: a name or a number is given twice');
  if (options.listen && service === 0) throw new Error('listen: the service has no port: remove listen, or set port');

  const names = [...new Set(options.namePorts)].sort((a, b) => a - b);
  const field = file ? `namePorts, the ports of the services that it calls in ${file}` : 'namePorts';
  const upstreams = (options.upstreams ?? []).map(portOf);
  const own = [service, ...numbers].filter((p) => p !== 0);
  const mapped = mappedPorts(containers);
  const proxy = [19000, 20000, 20300, Number(options.environment?.CONSUL_ECS_HEALTH_PORT ?? 22000)];
  upstreams.forEach((port, i) => requireFree('upstreams', [port], [...proxy, ...own, ...mapped, ...upstreams.slice(0, i)]));
  requireFree('port', [...own, ...mapped], proxy);
  requireFree(field, names, [...proxy, ...upstreams]);
  const moved = options.listen?.startsWith('port:') ? [portOf(options.listen)] : [];
  requireFree('listen', moved, [...proxy, ...upstreams, ...own, ...names]);
  if (!options.listen) validateOwnPorts(names, own, file);
  const shared = names.filter((p) => p !== service && (numbers.includes(p) || containers.some((c) => maps(c, p))));
  const blocked = !options.listen || moved.length > 0 ? shared[0] : undefined;
  if (blocked) throw new Error(`${field}: a container listens on port ${blocked}: move it, or set listen to 'loopback' or 'trace'`);
  const used = [...proxy, ...upstreams, ...own, ...names, ...moved];
  const second = secondPort(service, options, (port) => used.includes(port) || containers.some((c) => maps(c, port)));
  validatePortName(containers, second, options);
  const bound = [...upstreams, ...moved, ...(options.listen ? own : []), ...(second ? [second] : [])];
  const isHelperPort = (port: number) => {
    const owner = containers.find((c) => maps(c, port));
    if (!owner) return false;
    if (port === service) return isOptional(owner, apps) && !options.loadBalancerPort;
    return isOptional(owner, apps) || (isAgent(owner) && !apps.includes(owner));
  };

  return {
    service,
    named: [...named.filter((p) => portOf(p) === service), ...named.filter((p) => portOf(p) !== service)],
    optional: [...new Set(own)].filter(isHelperPort),
    names,
    shared,
    second,
    low: bound.some((p) => Token.isUnresolved(p) || p < 1024),
  };
}

/** Throws if an application without listen holds a name port. */
function validateOwnPorts(names: number[], own: number[], file?: string): void {
  const held = new Set(own.filter((port) => names.includes(port)));
  if (held.size === 0) return;
  const others = names.filter((port) => !held.has(port));
  throw new Error([
    `namePorts: the service itself listens on port ${[...held].join(', ')}, so its calls by name at that port would bypass the mesh. ` +
      'Choose one:',
    "- If it calls names at that port, bind it to 127.0.0.1 and set listen: 'loopback', or move it to port N and set listen: 'port:N'.",
    file
      ? `- Or give the services that it calls another port in ${file}, and call them there.`
      : `- If not, give it a list of its own, which overrides that of the mesh: namePorts: [${others.join(', ')}].`,
    "- A cluster that finds its peers by name needs a list without that port, and calls others at localhost, with " +
      "upstreams: ['SERVICE:9191'].",
  ].join('\n'));
}

/** Throws if the sidecar has no mapping for loadBalancerPortName, or if another mapping has that name. */
function validatePortName(containers: Container[], second: number, options: ServiceOptions): void {
  const { loadBalancerPort: port, loadBalancerPortName: name } = options;
  if (!name) return;
  const invalid = (problem: string) => new Error(`loadBalancerPortName: ${problem}`);
  if (!port) throw invalid('there is no port to name: set loadBalancerPort, or remove the name');
  if (!second) throw invalid(`port ${port} is the application's own: name it in the application's portMappings instead`);
  const owner = containers.find((c) => c.portMappings?.some((m) => m.name === name));
  if (owner) throw invalid(`container "${owner.name}" already has a port named "${name}": choose another`);
}

function secondPort(service: number, options: ServiceOptions, isUsed: (port: number) => boolean): number {
  const port = options.loadBalancerPort;
  if (!port) return 0;
  const invalid = (problem: string, remedy = 'choose another, such as 20080') => new Error(`loadBalancerPort: ${problem}: ${remedy}`);
  if (service === 0) throw invalid('the service has no port to relay the calls to', 'set port, or remove loadBalancerPort');
  if (options.outside === 'closed') {
    throw invalid("it opens the application to callers outside the mesh, although outside is 'closed'", 'remove one of them');
  }
  if (port === service && !options.listen) throw invalid(`the application itself listens at port ${port}`);
  if (port === service) return 0;
  if (!Number.isInteger(port) || port < 1 || port > 32767) {
    throw invalid(`${port} must be from 1 to 32767, since outgoing connections take higher ports`);
  }
  if (isUsed(port)) throw invalid(`port ${port} is already used in the task`);
  return port;
}

/** Reports whether the application can run without a container. That takes another, essential container of the application. */
function isOptional(container: Container, apps: Container[]): boolean {
  return container.essential === false && apps.some((c) => c.essential !== false);
}

function mapsTcp(container: Container): boolean {
  return container.portMappings?.some((m) => m.protocol !== 'udp') ?? false;
}

/** Returns the application's only port, or 0. That of an optional container counts only if the others have none. */
function onlyPort(allApps: Container[]): number {
  const required = allApps.filter((c) => !isOptional(c, allApps));
  const apps = required.some(mapsTcp) ? required : allApps;
  const ports = mappedPorts(apps);
  if (ports.length > 1) throw new Error(`port: the application maps the ports ${ports.join(', ')}: set port or ports`);
  if (ports.length === 0 && apps.some(mapsTcp)) {
    throw new Error('port: the application maps a range of ports: set port or ports');
  }
  return ports[0] ?? 0;
}

function requireFree(field: string, ports: number[], taken: number[]): void {
  for (const port of ports.filter((p) => !Token.isUnresolved(p))) {
    if (!Number.isInteger(port) || port < 1 || port > 65535) throw new Error(`${field}: ${port} must be a number from 1 to 65535`);
    if (taken.includes(port)) throw new Error(`${field}: the sidecar or the application already uses port ${port}: choose another`);
  }
}

import { type Container, finishes, maps } from './application';
import type { ServiceOptions } from './options';
import { portOf, type Ports } from './ports';

/** The volume to which the sidecar copies consul-ecs for `listen: 'trace'`. */
export const binaryMount = { sourceVolume: 'consul_data', containerPath: '/consul' };

/** Returns the changes to the containers whose ports app-entrypoint moves to 127.0.0.1. */
export function traceChanges(containers: Container[], apps: Container[], ports: Ports, options: ServiceOptions): Map<Container, object> {
  const changes = new Map<Container, object>();
  if (options.listen !== 'trace') return changes;
  const moved = new Set([...ports.shared, ports.service, ...(options.outside === 'closed' ? ports.named.map(portOf) : [])]);
  const owner = (port: number) => containers.find((c) => maps(c, port)) ?? apps.find((c) => !finishes(c, containers));
  for (const container of containers) {
    const own = [...moved].filter((port) => owner(port) === container);
    if (own.length === 0) continue;
    const { entryPoint = [], command = [], mountPoints = [] } = container;
    const subject = `listen: container "${container.name}"`;
    if (!apps.includes(container)) throw new Error(`${subject} listens on port ${own[0]}, and is not the application: add it to apps`);
    if (entryPoint.length === 0 && /^$|^-|[ =]|\.(yaml|yml|json|toml|conf|jar)$/.test(command[0] ?? '')) {
      throw new Error(`${subject} has no entryPoint, and no command that begins with a program: set entryPoint to what it runs`);
    }
    if (mountPoints.some((m) => /^\/+consul\/*$/.test(m.containerPath))) {
      throw new Error(`${subject} has a volume at /consul, which the mesh needs: mount it elsewhere`);
    }
    changes.set(container, {
      entryPoint: ['/consul/consul-ecs', 'app-entrypoint', `-loopback-ports=${own.join(',')}`, ...entryPoint],
      mountPoints: [...mountPoints, { ...binaryMount, readOnly: true }],
    });
  }
  return changes;
}

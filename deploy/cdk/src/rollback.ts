import { applications, type Container, followed } from './application';
import type { MeshProps, ServiceOptions } from './options';
import { servicePort } from './ports';

/** Reports whether a task has rollback. It skips a task without a port, which gets no calls to judge it by. */
export function rollsBack(containers: Container[], mesh: MeshProps, options: ServiceOptions, byDefault: boolean): boolean {
  const explicit = options.rollback ?? mesh.rollback;
  if (!(explicit ?? byDefault)) return false;
  const apps = applications(containers, options.apps);
  const port = servicePort(apps, options);
  if (port === 0) return false;
  // The default yields to the settings that rollback contradicts.
  return explicit ?? (options.drain !== false && !followed(containers, apps, port).some(waitsForDrain));
}

function waitsForDrain(container: Container): boolean {
  return container.dependsOn?.some((d) => d.containerName === 'consul-ecs-drain' && d.condition === 'HEALTHY') ?? false;
}

/** Throws if a task cannot keep the old tasks of a deployment running. The mesh follows the health of synced. */
export function validateRollback(synced: Container[], options: ServiceOptions): void {
  if (options.drain === false) {
    const remedy = 'remove drain: false, or set rollback: false';
    throw new Error(`rollback: the health check of consul-ecs-drain keeps the old tasks running: ${remedy}`);
  }
  const waiting = synced.find(waitsForDrain);
  if (waiting) {
    const cause = `consul-ecs-drain becomes healthy only after the task has had calls, and those wait for container "${waiting.name}"`;
    throw new Error(`rollback: ${cause}: remove its dependency`);
  }
}

/** Returns the health check that keeps the old tasks during the probation, as rollbackHealthCheck of lictor task-definition. */
export function rollbackHealthCheck(containers: Container[]): Container['healthCheck'] {
  const starts = containers.flatMap(({ healthCheck: h }) =>
    h ? [known(h.startPeriod, 0) + known(h.retries, 3) * (known(h.interval, 30) + known(h.timeout, 5))] : [],
  );
  // After the start period, nine intervals have to cover the rest of the slowest start, and the 100 s of the probation.
  const interval = Math.min(300, Math.max(25, Math.ceil((Math.max(0, ...starts) + 100 - 300) / 9)));
  return { command: ['CMD', 'consul-ecs', 'health', '-rollback'], interval, retries: 10, startPeriod: 300 };
}

/** Returns the default of ECS for a setting that is missing, or known only at deployment. */
function known(value: unknown, fallback: number): number {
  return typeof value === 'number' ? value : fallback;
}

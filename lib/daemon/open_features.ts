// SPDX-License-Identifier: GPL-2.0-or-later
import type { ApiPorts } from "../api/pipeline/feature_ports.ts";
import type { RouteContext } from "../api/route_context.ts";
import { addObjectOperations } from "../api/routes/objects.ts";
import type { ObjectKinds } from "../registry/object_kinds.ts";
import { HOST_TAGS } from "../vm/associations/providers.ts";
import { teamAssociations, teamsIn } from "../vm/associations/teams.ts";
import type { Core, FeatureHost, Phase, ServerFeature } from "./feature.ts";
import { periodicJobs } from "./periodic_jobs.ts";
import type { StartContext } from "./start_context.ts";

/** The features of a running daemon. */
export interface OpenFeatures {
  readonly routes: readonly ((api: RouteContext) => void)[];
  readonly apiPorts: ApiPorts;
  /** Calls the listeners of a phase, in the order of the features. */
  enter(phase: Phase): void;
}

/** Lets each feature register itself. */
export function openFeatures(
  held: AsyncDisposableStack,
  context: StartContext,
  core: Core,
  features: readonly ServerFeature[],
): OpenFeatures {
  const listeners: Record<Phase, (() => void)[]> = { recovered: [], started: [], stopping: [] };
  const every = periodicJobs(held, context);
  const api = Promise.withResolvers<RouteContext>();
  const host: FeatureHost = {
    context,
    core,
    apiPorts: {},
    api: api.promise,
    resources: held,
    every: (...job) => listeners.started.push(() => every(...job)),
    on: (phase, listener) => listeners[phase].push(listener),
  };
  core.hooks.teams = () => teamsIn(core.access?.tokens ?? [], core.access?.oidc, core.access?.teams);
  core.hooks.associations.push(teamAssociations(core.hooks.teams, core.hostUuid), HOST_TAGS);
  return {
    routes: features.map((feature) => {
      const service = feature.open(host);
      core.hooks.associations.push(...feature.associations?.(core, service) ?? []);
      return featureRoutes(feature, service, core.kinds);
    }).concat(api.resolve),
    apiPorts: host.apiPorts,
    enter: (phase) => listeners[phase].forEach((listener) => listener()),
  };
}

/** A feature's own routes, and those of its object kinds. */
export function featureRoutes(
  feature: ServerFeature,
  service: unknown,
  kinds: Pick<ObjectKinds, "of">,
): (api: RouteContext) => void {
  return (api) => {
    for (const { id, kind, problemOf } of feature.objectKinds ?? []) {
      const status = problemOf && { problemOf: (name: string) => problemOf(service, name) };
      addObjectOperations(api.endpoints, { id, objects: kinds.of(kind), ...status }, api);
    }
    feature.addRoutes(api, service);
  };
}

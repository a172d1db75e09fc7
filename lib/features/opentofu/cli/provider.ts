// SPDX-License-Identifier: GPL-2.0-or-later
import type { Kind } from "../../../cli/apply/kind.ts";
import type { Context } from "../../../cli/core/command.ts";
import { parseDuration } from "../../../cli/output/units.ts";
import { VirtxError } from "../../../model/error.ts";
import { parseIfJson } from "../../../std/json.ts";
import { connect, PROVIDER_BLOCK } from "./connection.ts";
import { type DataSource, dataSourcesFor } from "./data_sources.ts";
import type { Calls, ChangeRequest, Encoded, ReadRequest, Response } from "./protocol/messages.ts";
import { ValueCodec, type Values } from "./protocol/values.ts";
import { Report } from "./resources/report.ts";
import { create, remove, update } from "./resources/apply.ts";
import { checkDeletion, type Proposal } from "./resources/plan.ts";
import { planCreate } from "./resources/plan_create.ts";
import { UpdatePlanner } from "./resources/plan_update.ts";
import {
  decodePrivate,
  encodePrivate,
  type Instance,
  instanceOf,
  type PrivateState,
} from "./resources/private_state.ts";
import { keyOf, Run } from "./resources/run.ts";
import { withKnown } from "./schema/paths.ts";
import { importObject, refresh } from "./resources/read.ts";
import { ResourceType } from "./resources/resource_type.ts";
import { type Block, blockMessage, pathMessage } from "./schema/block.ts";
import { fromStoredState } from "./schema/fields.ts";
import { mistakesIn } from "./schema/inspect.ts";
import { Session } from "./resources/session.ts";

/** Answers the calls of the plugin protocol. */
export class Provider implements AsyncDisposable {
  readonly #context: Context;
  readonly #kinds: readonly Kind[];
  readonly #types: ReadonlyMap<string, ResourceType>;
  readonly #dataSources: ReadonlyMap<string, DataSource>;
  readonly #codec = new ValueCodec();
  readonly #run = new Run();
  readonly #stopped = new AbortController();
  #configured: Session | undefined;

  readonly calls: Calls = {
    GetProviderSchema: () => ({
      provider: { block: blockMessage(PROVIDER_BLOCK) },
      resources: schemasOf(this.#types),
      dataSources: schemasOf(this.#dataSources),
      capabilities: { plansDestroy: true, isSchemaCacheable: true },
    }),
    ValidateProviderConfig: () => ({}),
    ValidateDataResourceConfig: () => ({}),
    ValidateResourceConfig: ({ type, config }) => this.#validate(this.#type(type), config),
    ConfigureProvider: ({ config }) => this.#configure(this.#codec.decode(config) ?? {}),
    UpgradeResourceState: ({ type, raw }) => this.#upgrade(this.#type(type), raw.json),
    ReadResource: (request) => this.#run.track(() => this.#read(request)),
    PlanResourceChange: (request) => this.#run.track(() => this.#plan(request)),
    ApplyResourceChange: (request) => this.#run.track(() => this.#apply(request)),
    ImportResourceState: ({ type, id }) => this.#import(this.#type(type), id),
    ReadDataSource: ({ type, config }) => this.#readData(named(this.#dataSources, type), config),
    StopProvider: () => {
      this.#stopped.abort(new VirtxError("cancelled", "Interrupted; the cluster finishes what it has begun"));
      return {};
    },
  };

  constructor(context: Context, kinds: readonly Kind[]) {
    this.#context = { ...context, signal: this.#stopped.signal };
    this.#kinds = kinds;
    const types = kinds.map((kind) => new ResourceType(kind));
    this.#types = new Map(types.map((type) => [type.name, type]));
    this.#dataSources = new Map(dataSourcesFor(types).map((source) => [source.name, source]));
  }

  /** Call this when the client ends in good order, and so has its new objects in its state. */
  forgetCompletedCreations(): void {
    this.#configured?.creations.forgetCompleted();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#configured?.[Symbol.asyncDispose]();
  }

  get #session(): Session {
    if (this.#configured === undefined) throw new VirtxError("invalid", "The provider is not configured");
    return this.#configured;
  }

  #type(name: string): ResourceType {
    return named(this.#types, name);
  }

  async #configure(settings: Values): Promise<Response> {
    const report = new Report(PROVIDER_BLOCK, [settings]);
    await report.attempt(async () => {
      const cluster = await connect(settings, this.#context);
      this.#run.destination = JSON.stringify([settings.profile, settings.server]);
      this.#configured = await Session.start(this.#context, cluster, this.#kinds, this.#run);
    });
    return { diagnostics: report.diagnostics };
  }

  #validate(type: ResourceType, encoded: Encoded): Response {
    const config = this.#codec.decode(encoded) ?? {};
    this.#run.configurations.set(keyOf(type, config.name), config);
    return validate(type, config);
  }

  /** The client begins with this for each object in its state. */
  #upgrade(type: ResourceType, json: Uint8Array): Response {
    const state = fromStoredState(type.block, Object(parseIfJson(json)));
    this.#run.states.set(keyOf(type, state.id), instanceOf(state, {}));
    return { state: this.#codec.encode(state) };
  }

  async #read(request: ReadRequest): Promise<Response> {
    const type = this.#type(request.type);
    const state = this.#codec.decode(request.state);
    if (state === null) return { state: request.state };
    const prior = instanceOf(state, decodePrivate(this.#codec, type.block, request.private));
    const report = new Report(type.block, [state, prior.applied]);
    report.summary = `Cannot read ${type.titleOf(state)}`;
    const now = await report.attempt(() => refresh(type, prior, this.#session, report));
    if (now) this.#run.states.set(keyOf(type, now.state.id), now);
    return this.#instanceResult(type, now === undefined ? prior : now, report);
  }

  async #plan(request: ChangeRequest): Promise<Response> {
    const { type, prior, next: config, stored, report } = this.#change(request, request.config);
    const priorId = prior ? String(prior.state.id) : undefined;
    if (prior) this.#run.states.set(keyOf(type, priorId), prior);
    const proposal = await report.attempt(async (): Promise<Proposal> => {
      if (config && prior) return await new UpdatePlanner(type, prior, config, this.#session, report).plan();
      if (config) return await planCreate(type, config, stored.priorId, this.#session, report);
      if (prior) await checkDeletion(type, prior.state, this.#session);
      return { state: null };
    }) ?? { state: config };
    return {
      state: proposal.state === prior?.state ? request.prior : this.#codec.encode(proposal.state),
      private: encodePrivate(this.#codec, type.block, {
        ...prior ?? proposal.predecessor,
        priorId,
        wanted: proposal.wanted,
      }),
      requiresReplace: proposal.requiresReplace?.map(pathMessage),
      diagnostics: report.diagnostics,
    };
  }

  async #apply(request: ChangeRequest): Promise<Response> {
    const { type, prior, next: planned, stored, report } = this.#change(request, request.planned);
    const now = await report.attempt(async () => {
      if (planned === null) return prior && await remove(type, prior, stored.wanted, this.#session, report);
      // The client also applies a plan without changes if a value has become sensitive.
      const wanted = stored.wanted ?? stored.actual ?? stored.applied ?? withKnown(type.block, planned, null);
      if (prior === null) return await create(type, { planned, wanted }, this.#session, report);
      return await update(type, prior, { planned, wanted }, this.#session, report);
    });
    return this.#instanceResult(type, now === undefined ? prior : now, report);
  }

  #change(
    request: ChangeRequest,
    encoded: Encoded,
  ): {
    type: ResourceType;
    prior: Instance | null;
    next: Values | null;
    stored: PrivateState;
    report: Report;
  } {
    const type = this.#type(request.type);
    const state = this.#codec.decode(request.prior);
    const next = this.#codec.decode(encoded);
    const stored = decodePrivate(this.#codec, type.block, request.private);
    const report = new Report(type.block, [state, next]);
    const verb = next === null ? "delete" : state === null ? "create" : "update";
    report.summary = `Cannot ${verb} ${type.titleOf(state ? stored.applied ?? state : next ?? {})}`;
    return { type, prior: state && instanceOf(state, stored), next, stored, report };
  }

  #instanceResult(type: ResourceType, instance: Instance | null, report: Report): Response {
    return {
      ...this.#result(instance?.state ?? null, report),
      ...instance && { private: encodePrivate(this.#codec, type.block, instance) },
    };
  }

  async #import(type: ResourceType, id: string): Promise<Response> {
    const report = new Report(type.block);
    report.summary = `Cannot import ${type.titleOf({ name: id })}`;
    const state = await report.attempt(() => importObject(type, id, this.#session));
    const resources = state === undefined ? [] : [{ type: type.name, state: this.#codec.encode(state) }];
    return { resources, diagnostics: report.diagnostics };
  }

  async #readData(source: DataSource, encoded: Encoded): Promise<Response> {
    const config = this.#codec.decode(encoded) ?? {};
    const report = new Report(source.block);
    report.summary = `Cannot read ${source.name}`;
    const state = await report.attempt(async () => await source.read(config, await this.#session.view()));
    return this.#result(state ?? config, report);
  }

  #result(state: Values | null, { diagnostics }: Report): Response {
    return { state: this.#codec.encode(state), diagnostics };
  }
}

function named<T>(all: ReadonlyMap<string, T>, name: string): T {
  const found = all.get(name);
  if (found === undefined) throw new VirtxError("invalid", `This version of virtx has no type ${name}`);
  return found;
}

function schemasOf(all: ReadonlyMap<string, { readonly block: Block }>): object {
  return Object.fromEntries(Array.from(all, ([name, { block }]) => [name, { block: blockMessage(block) }]));
}

/** `tofu validate` needs no cluster. */
function validate({ block, driver }: ResourceType, config: Values): Response {
  const report = new Report(block, [config]);
  for (const { path, message } of mistakesIn(block, config)) report.refuse(path, message);
  if (typeof config.name === "string" && /^\.{0,2}$/.test(config.name)) {
    report.refuse(["name"], "must not be empty, or only dots");
  }
  // All options are times.
  for (const { name } of driver.options) {
    const value = config[name];
    try {
      if (typeof value === "string") parseDuration(value, name);
    } catch {
      report.refuse([name], "must be a time such as 30s, 5m or 1h");
    }
  }
  if (typeof config.wait_for_address === "string" && config.state === null) {
    report.refuse(["wait_for_address"], 'needs state = "running"');
  }
  return { diagnostics: report.diagnostics };
}

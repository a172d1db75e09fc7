// SPDX-License-Identifier: GPL-2.0-or-later
import type { Kind } from "../../../cli/apply/kind.ts";
import type { Context } from "../../../cli/core/command.ts";
import { parseDuration } from "../../../cli/output/units.ts";
import { VirtxError } from "../../../model/error.ts";
import { parseIfJson } from "../../../std/json.ts";
import { connect, PROVIDER_BLOCK } from "./connection.ts";
import { type DataSource, dataSourcesFor } from "./data_sources.ts";
import type { Calls, ChangeRequest, Encoded, Response } from "./protocol/messages.ts";
import { ValueCodec, type Values } from "./protocol/values.ts";
import { Report } from "./resources/report.ts";
import { create, remove, update } from "./resources/apply.ts";
import { planCreate, planDelete, planUpdate } from "./resources/plan.ts";
import { importObject, refresh } from "./resources/read.ts";
import { ResourceType } from "./resources/resource_type.ts";
import { type Block, blockMessage } from "./schema/block.ts";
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
    ValidateResourceConfig: ({ type, config }) =>
      validate(this.#type(type), this.#codec.decode(config) ?? {}),
    ConfigureProvider: ({ config }) => this.#configure(this.#codec.decode(config) ?? {}),
    UpgradeResourceState: ({ type, raw }) => ({
      state: this.#codec.encode(fromStoredState(this.#type(type).block, Object(parseIfJson(raw.json)))),
    }),
    ReadResource: ({ type, state }) => this.#read(this.#type(type), state),
    PlanResourceChange: (request) => this.#plan(request),
    ApplyResourceChange: (request) => this.#apply(request),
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
      this.#configured = await Session.start(this.#context, cluster, this.#kinds);
    });
    return { diagnostics: report.diagnostics };
  }

  async #read(type: ResourceType, encoded: Encoded): Promise<Response> {
    const state = this.#codec.decode(encoded);
    if (state === null) return { state: encoded };
    const report = new Report(type.block, [state]);
    report.summary = `Cannot read ${type.titleOf(state)}`;
    const now = await report.attempt(() => refresh(type, state, this.#session, report));
    return this.#result(now === undefined ? state : now, report);
  }

  async #plan(request: ChangeRequest): Promise<Response> {
    const { type, prior, wanted, report } = this.#change(request, request.config);
    const planned = await report.attempt(async () => {
      if (wanted === null) return prior && await planDelete(type, prior, this.#session);
      if (prior === null) return await planCreate(type, wanted, this.#session, report);
      return await planUpdate(type, prior, wanted, this.#session, report);
    });
    return this.#result(planned === undefined ? wanted : planned, report);
  }

  async #apply(request: ChangeRequest): Promise<Response> {
    const { type, prior, wanted, report } = this.#change(request, request.planned);
    const state = await report.attempt(async () => {
      if (wanted === null) return prior && await remove(type, prior, this.#session, report);
      if (prior === null) return await create(type, wanted, this.#session, report);
      return await update(type, prior, wanted, this.#session, report);
    });
    return this.#result(state === undefined ? prior : state, report);
  }

  #change(
    request: ChangeRequest,
    encoded: Encoded,
  ): { type: ResourceType; prior: Values | null; wanted: Values | null; report: Report } {
    const type = this.#type(request.type);
    const prior = this.#codec.decode(request.prior);
    const wanted = this.#codec.decode(encoded);
    const report = new Report(type.block, [prior, wanted]);
    const verb = wanted === null ? "delete" : prior === null ? "create" : "update";
    report.summary = `Cannot ${verb} ${type.titleOf(prior ?? wanted ?? {})}`;
    return { type, prior, wanted, report };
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

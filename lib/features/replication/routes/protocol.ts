// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What another cluster may ask. A remote's key is no token: it opens only these operations, and each of them
 * only for the VMs whose records name that remote.
 */
import type { Input, Operation } from "../../../api/pipeline/operation.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { binaryBody } from "../../../http/body.ts";
import { respondJson } from "../../../http/respond.ts";
import { VirtxError } from "../../../model/error.ts";
import { BODY_MAX_BYTES as JSON_MAX_BYTES } from "../../../model/limits.ts";
import { VARIABLES_MAX_BYTES } from "../../../storage/firmware_variables.ts";
import { STATE_PARTS } from "../../../storage/state_files.ts";
import * as z from "../../../wire/zod.ts";
import { BODY_MAX_BYTES } from "../model/pieces.ts";
import { isGated } from "../model/version_gate.ts";
import type { Remote } from "../schema/objects.ts";
import * as protocol from "../schema/protocol.ts";
import * as sharing from "../schema/sharing.ts";
import { admitVisitor } from "./sharing.ts";
import type { IncomingRequest } from "../server/remotes/incoming.ts";
import type { LazyReplicator, Replicator } from "../server/replicator.ts";
import { judgeLogins } from "../server/sharing/home_logins.ts";
import { parse } from "../../../wire/check.ts";
import { msg } from "../../../model/message.ts";

const RELEASE_PATH = "/replication/releases";
const LAST_CYCLE_PATH = "/replication/last-cycles";
const RELEASE_MS = 20_000;

const DryRunQuery = z.strictObject({ dry_run: z.enum(["true", "false"]).optional() });

type Declared<Query extends z.ZodObject, Body extends z.ZodType> =
  & Pick<Operation<Query, Body>, "id" | "path" | "summary" | "query" | "hasBinaryBody">
  & {
    readonly request?: Body;
    readonly answer: z.ZodType;
    /** Whether it changes who has a VM or a replica. The others come with every cycle. */
    readonly isAudited?: boolean;
  };

export function addProtocolOperations(context: RouteContext, replicator: LazyReplicator): void {
  const { endpoints, signer, forwarder } = context;
  const common = { access: "public", method: "post", tag: "Between clusters" } as const;
  const failures = ["conflict", "storage", "unavailable", "timeout"] as const;
  /** For disk data. New ones would have to be zeroed, and would pile up. An idle host frees them. */
  const spareBuffers: WeakRef<Uint8Array<ArrayBuffer>>[] = [];

  function add<Query extends z.ZodObject, Body extends z.ZodType>(
    { request, answer, isAudited, path, ...operation }: Declared<Query, Body>,
    handle: (
      service: Replicator,
      remote: Remote,
      input: Input<Query, Body>,
      incoming: IncomingRequest,
      /** On the monotonic clock, before anything was awaited. */
      arrivedAt: number,
    ) => Promise<object | void>,
  ): void {
    endpoints.add<Query, Body>({
      ...common,
      ...operation,
      path: `/replication${path}`,
      ...request && { body: { schema: request } },
      headers: {
        [protocol.CREDENTIAL_HEADER]: {
          description: "The remote's ID, a dot, and its key",
          example: "ID.KEY",
        },
      },
      answers: { 200: { description: "Done", schema: answer } },
      failures: [...failures, "unauthenticated"],
    }, async (input) => {
      const arrivedAt = performance.now();
      const { request: { headers }, exchange } = input;
      const credential = headers.get(protocol.CREDENTIAL_HEADER);
      if (credential === null) throw new VirtxError("unauthenticated", msg`This needs the key of a remote`);
      const service = await replicator();
      const remote = await service.remotes.authenticate(
        credential,
        !isAudited && /^\/(sessions|requests)\//.test(path),
      );
      exchange.note = `remote ${remote.name}`;
      if (!isAudited) exchange.readsOnly = true;
      if (isGated(path)) await service.remotes.requireSupportedCaller(remote);
      const requests = service.remotes.requestsOf(remote);
      const id = headers.get(protocol.REQUEST_HEADER);
      const incoming = requests.arrive(id);
      requests.charge(Number(headers.get("content-length")), Number(headers.get(protocol.BITRATE_HEADER)));
      const work = (): Promise<object | void> => handle(service, remote, input, incoming, arrivedAt);
      // A binary body has yet to arrive, and only a copy that is complete may be the one that runs.
      const result = await (operation.hasBinaryBody ? work() : incoming.once(work));
      const response = respondJson(200, result ?? {});
      // A remote of 0.7.0 only compresses, and only repeats requests, if it gets these two.
      response.headers.set("accept-encoding", protocol.COMPRESSED);
      response.headers.set(protocol.REQUEST_HEADER, id ?? "none");
      response.headers.set(protocol.PAUSE_HEADER, String(requests.pauseMs));
      return response;
    });
  }

  function withFrames<Query extends z.ZodObject>(
    write: (
      service: Replicator,
      remote: Remote,
      input: Input<Query, z.ZodType>,
      body: Uint8Array,
    ) => Promise<void>,
  ): Parameters<typeof add<Query, z.ZodType>>[1] {
    return async (service, remote, input, incoming) => {
      const buffer = spareBuffers.pop()?.deref() ?? new Uint8Array(BODY_MAX_BYTES);
      const body = await wholeBody(input, incoming, BODY_MAX_BYTES, buffer);
      await incoming.once(() => write(service, remote, input, body));
      spareBuffers.push(new WeakRef(buffer));
    };
  }

  add(
    {
      id: "RemoteRequestAsk",
      path: "/requests/{uuid}",
      summary: "Ask whether a request makes progress",
      request: protocol.Done,
      answer: protocol.RequestProgress,
    },
    ({ remotes }, remote, { uuid }) => Promise.resolve({ idleMs: remotes.requestsOf(remote).idleMsOf(uuid) }),
  );

  endpoints.add({
    ...common,
    id: "RemotePair",
    path: "/replication/pair",
    summary: "Accept an invitation",
    body: { schema: protocol.Pairing },
    answers: { 200: { description: "The clusters are paired", schema: protocol.Paired } },
    failures: [...failures, "denied"],
    at: signer,
  }, async ({ body }) => respondJson(200, await (await replicator()).administration.accept(body)));

  add({
    id: "RemoteGreet",
    path: "/hello",
    summary: "Exchange CAs and the names of hosts",
    request: protocol.Hello,
    answer: protocol.Hello,
  }, async ({ remotes }, remote, { body }) => {
    await remotes.learn(remote, body);
    return await remotes.greetingFor(remote);
  });

  add({
    id: "RemoteShowContents",
    path: "/contents",
    summary: "List the VMs and problems of a cluster that is shared",
    request: sharing.Visitor,
    answer: sharing.ContentsAnswer,
  }, async ({ visitors }, remote, { body, exchange }) => {
    exchange.target = body.person;
    // A page asks every few seconds.
    exchange.readsOnly = !visitors.isNewViewer(remote, body.person);
    return await visitors.contentsFor(remote, body);
  });

  add({
    id: "RemoteAdmitVisitor",
    path: "/login",
    summary: "Get a login link into a cluster that is shared",
    request: sharing.Visitor,
    answer: sharing.LoginAnswer,
    isAudited: true,
  }, async (service, remote, { body, exchange }) => {
    exchange.target = body.person;
    return await admitVisitor(context, service, remote, body);
  });

  add({
    id: "RemoteConfirmLogins",
    path: "/logins",
    summary: "Ask whether the logins of visitors still hold at their home",
    request: sharing.LoginsQuestion,
    answer: sharing.LoginsAnswer,
  }, async ({ site }, _remote, { body }) => ({ verdicts: await judgeLogins(context, site, body.logins) }));

  add({
    id: "ReplicaAsk",
    path: "/vms/{uuid}/standing",
    summary: "Ask who has a VM",
    request: protocol.Question,
    answer: protocol.StandingSchema,
  }, async ({ remotes, replicas }, remote, { uuid, body }) => {
    if (!body.settles) return await remotes.standing(remote, uuid, body.generation);
    return await replicas.exclusively(uuid, "settle a switchover", async () => {
      if (replicas.sessions.get(uuid)?.record.remote === remote.id) await replicas.endSession(uuid);
      return await remotes.standing(remote, uuid);
    });
  });

  add({
    id: "ReplicaBegin",
    path: "/vms/{uuid}/begin",
    summary: "Begin a transfer",
    request: protocol.Begin,
    answer: protocol.Begun,
  }, async (service, remote, { uuid, body }, _incoming, arrivedAt) => {
    if (remote.quota > 0) await service.loadReplicas();
    return await service.receiver.begin(remote, uuid, body, arrivedAt);
  });

  add(
    {
      id: "ReplicaExtents",
      path: "/sessions/{uuid}/extents",
      summary: "List the blocks of a replica's disk that have data",
      request: protocol.ExtentsQuestion,
      answer: protocol.Extents,
    },
    ({ receiver }, remote, { uuid, body }) =>
      receiver.within(remote, uuid, ({ session }) => session.extents(body.disk, body.offset)),
  );

  add(
    {
      id: "ReplicaDigests",
      path: "/sessions/{uuid}/digests",
      summary: "Get the SHA-256 of blocks of a replica's disk",
      request: protocol.DigestsQuestion,
      answer: protocol.Digests,
    },
    ({ receiver }, remote, { uuid, body }) =>
      receiver.within(
        remote,
        uuid,
        async ({ session }) => ({ items: await session.digests(body.disk, body.ranges) }),
      ),
  );

  add(
    {
      id: "ReplicaWrite",
      path: "/sessions/{uuid}/data",
      summary: "Write to a replica's disk",
      query: z.strictObject({ disk: protocol.DiskKey }),
      hasBinaryBody: true,
      answer: protocol.Done,
    },
    withFrames(({ receiver }, remote, { uuid, query }, body) =>
      receiver.write(remote, uuid, query.disk, body)
    ),
  );

  add({
    id: "ReplicaWriteState",
    path: "/sessions/{uuid}/state",
    summary: "Send a replica's definition, UEFI variables or TPM state",
    query: z.strictObject({ part: z.enum(["xml", ...STATE_PARTS]) }),
    hasBinaryBody: true,
    answer: protocol.Done,
  }, async ({ receiver }, remote, input, incoming) => {
    const { part } = input.query;
    const content = await wholeBody(
      input,
      incoming,
      part === "uefi" ? VARIABLES_MAX_BYTES : 4 * JSON_MAX_BYTES,
    );
    await incoming.once(() => receiver.putState(remote, input.uuid, part, content));
  });

  add(
    {
      id: "ReplicaRecord",
      path: "/sessions/{uuid}/bases",
      summary: "Record the checkpoints that a replica's disks correspond to",
      request: protocol.Bases,
      answer: protocol.Done,
    },
    ({ receiver }, remote, { uuid, body }) =>
      receiver.within(remote, uuid, ({ session }) => session.record(body)),
  );

  add({
    id: "ReplicaCommit",
    path: "/sessions/{uuid}/commit",
    summary: "Publish a transfer as a point in time",
    request: protocol.Commit,
    answer: protocol.Committed,
  }, ({ receiver }, remote, { uuid, body }) => receiver.commit(remote, uuid, body));

  add({
    id: "ReplicaBeginMemory",
    path: "/sessions/{uuid}/memory",
    summary: "Announce the memory of a suspended guest",
    request: protocol.MemoryBegin,
    answer: protocol.Done,
  }, ({ receiver }, remote, { uuid, body }) => receiver.beginMemory(remote, uuid, body.bytes));

  add({
    id: "ReplicaWriteMemory",
    path: "/sessions/{uuid}/memory-data",
    summary: "Send a part of that memory",
    hasBinaryBody: true,
    answer: protocol.Done,
  }, withFrames(({ receiver }, remote, { uuid }, body) => receiver.writeMemory(remote, uuid, body)));

  add({
    id: "ReplicaCheckTakeover",
    path: "/vms/{uuid}/check",
    summary: "Ask whether a switchover would work",
    request: protocol.TakeoverCheck,
    answer: protocol.Outcome,
  }, ({ promotions }, remote, { uuid, body }) => promotions.checkTakeover(remote, uuid, body));

  add({
    id: "ReplicaTakeover",
    path: "/sessions/{uuid}/takeover",
    summary: "Promote the point with which a transfer has ended",
    request: protocol.Takeover,
    answer: protocol.Outcome,
    isAudited: true,
  }, async ({ receiver, promotions }, remote, { uuid, body }) => {
    const { vm, warnings } = await receiver.within(remote, uuid, async (open) => {
      if (open.point !== body.point) throw new VirtxError("conflict", "that is not the latest point");
      return { vm: open.record.vm, warnings: await promotions.takeOver(open, body) };
    }, true);
    return {
      warnings,
      failure: body.starts ? await promotions.start(vm) : undefined,
    };
  });

  add({
    id: "ReplicaRelease",
    path: "/vms/{uuid}/release",
    summary: "Ask for the promise that a VM stays off",
    query: DryRunQuery,
    answer: protocol.Done,
    request: protocol.Done,
    isAudited: true,
  }, async ({ site, remotes, handovers }, remote, { uuid, query }) => {
    const { role, hasVm } = await remotes.standing(remote, uuid);
    if (role === "none" && hasVm) {
      throw new VirtxError("conflict", "it has the VM, and no longer replicates it");
    }
    if (role === "none") return;
    const host = site.inventory.vm(uuid)?.host;
    const { unsure } = site.cluster;
    if (host === undefined && unsure) throw new VirtxError("inventory_incomplete", unsure);
    const isDryRun = query.dry_run === "true";
    if (host === undefined || host === site.hostUuid) return await handovers.release(uuid, { isDryRun });
    const signal = AbortSignal.timeout(RELEASE_MS);
    await forwarder.read(host, `${RELEASE_PATH}/${uuid}`, RELEASE_MS, signal, JSON.stringify({ isDryRun }));
  });

  endpoints.add({
    id: "ReplicaReleaseHere",
    access: "peer",
    method: "post",
    path: `${RELEASE_PATH}/{uuid}`,
    tag: "Between hosts",
    summary: "Promise a remote that a VM of this host stays off",
    body: { schema: z.object({ isDryRun: z.boolean() }).openapi("ReplicaRelease") },
    answers: { 200: { description: "It is recorded", schema: protocol.Done } },
    failures,
  }, async ({ uuid, body }) => {
    await (await replicator()).handovers.release(uuid, body);
    return respondJson(200, {});
  });

  add({
    id: "ReplicaReportStates",
    path: "/states",
    summary: "Report whether VMs run, are stopped, or were deleted",
    request: protocol.States,
    answer: protocol.StatesAnswer,
  }, async ({ sourceStates, promotions }, remote, { body }) => {
    promotions.requests.heardFrom(remote.id);
    return { twins: await sourceStates.take(remote, body.items) };
  });

  add({
    id: "ReplicaRunLastCycle",
    path: "/vms/{uuid}/last-cycle",
    summary: "Ask for the remaining writes of a VM before a promotion",
    request: protocol.LastCycle,
    answer: protocol.LastCycleAnswer,
  }, async ({ site, remotes, lastCycles }, remote, { uuid, body }) => {
    const host = site.inventory.vm(uuid)?.host;
    if (host === undefined || (await remotes.standing(remote, uuid)).role === "none") return { isDone: true };
    if (host === site.hostUuid) return await lastCycles.poll(uuid, body.id);
    const signal = AbortSignal.timeout(RELEASE_MS);
    const answer = await forwarder.read(
      host,
      `${LAST_CYCLE_PATH}/${uuid}`,
      RELEASE_MS,
      signal,
      JSON.stringify(body),
    );
    return parse(protocol.LastCycleAnswer, answer, "its answer");
  });

  endpoints.add({
    id: "ReplicaRunLastCycleHere",
    access: "peer",
    method: "post",
    path: `${LAST_CYCLE_PATH}/{uuid}`,
    tag: "Between hosts",
    summary: "Send a remote the remaining writes of a VM of this host",
    body: { schema: protocol.LastCycle },
    answers: { 200: { description: "Whether the cycle has ended", schema: protocol.LastCycleAnswer } },
    failures,
  }, async ({ uuid, body }) => respondJson(200, await (await replicator()).lastCycles.poll(uuid, body.id)));

  add({
    id: "ReplicaDiscard",
    path: "/vms/{uuid}/discard",
    summary: "Delete a replica at the request of its source",
    request: protocol.OfGeneration,
    answer: protocol.Done,
    isAudited: true,
  }, ({ receiver }, remote, { uuid, body }) => receiver.discard(remote, uuid, body.generation));
}

/**
 * @param buffer of `maxBytes`, to use instead of a new one
 * @throws VirtxError invalid: it does not announce its length, or is too long
 */
async function wholeBody(
  { request, exchange }: Pick<Input<z.ZodObject, z.ZodType>, "request" | "exchange">,
  incoming: IncomingRequest,
  maxBytes: number,
  buffer?: Uint8Array<ArrayBuffer>,
): Promise<Uint8Array<ArrayBuffer>> {
  const length = Number(request.headers.get("content-length"));
  if (!(length > 0 && length <= maxBytes)) {
    throw new VirtxError("invalid", `The body must have a Content-Length of 1 to ${maxBytes} bytes`);
  }
  const encoding = request.headers.get("content-encoding");
  if (encoding !== null && encoding !== protocol.COMPRESSED) {
    throw new VirtxError("invalid", `The only Content-Encoding is ${protocol.COMPRESSED}`);
  }
  const body = buffer && encoding === null ? buffer.subarray(0, length) : new Uint8Array(length);
  let received = 0;
  for await (const chunk of binaryBody(request, (bytes) => exchange.connection.held?.streamed?.(bytes))) {
    if (received + chunk.length <= length) body.set(chunk, received);
    received += chunk.length;
    incoming.noteProgress();
  }
  if (received !== length) throw new VirtxError("invalid", "The body does not have its announced length");
  if (encoding === null) return body;
  const { decompress } = await import("../server/remotes/compression.ts");
  return decompress(body, buffer ?? new Uint8Array(maxBytes));
}

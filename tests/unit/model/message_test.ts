// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { toOperationJson } from "../../../lib/api/schema/operation_json.ts";
import { Health } from "../../../lib/diagnostics/health.ts";
import { problemError, readError } from "../../../lib/http/answer_error.ts";
import { problemResponse } from "../../../lib/http/problem.ts";
import { addWarning, warningOf } from "../../../lib/http/warning.ts";
import { errorDetail, fieldIssue, VirtxError } from "../../../lib/model/error.ts";
import { joined, mention, Message, messageAt, msg, parseFields } from "../../../lib/model/message.ts";
import { suggestionsIn } from "../../../lib/model/remedies/suggestions.ts";
import { toError as fromWorker, toFailure } from "../../../lib/posix/files_port.ts";
import { LocalProblems } from "../../../lib/problems/local_problems.ts";
import { ProblemList } from "../../../lib/problems/problem_list.ts";
import { failedBy, lineOf, parseLine } from "../../../lib/vm/operations/operation_record.ts";
import { ClusterProblemSchema, HostProblemsSchema } from "../../../lib/wire/problem_list.ts";
import { run } from "../../support/run.ts";
import { numberedUuid } from "../../support/vm_info.ts";

const [DB, WEB, HOST] = [numberedUuid(1), numberedUuid(2), numberedUuid(3)];
const db = mention.vm("db", DB);
const BUSY = msg`VM "${db}" has its disk; run [virtx ha disable ${db}] before you retry`;
const commandsOf = (message: Message) => suggestionsIn(message).map(({ command, uuid }) => [command, uuid]);

Deno.test("msg renders the text, and records its subjects and commands", () => {
  assert.equal(BUSY.text, 'VM "db" has its disk; run virtx ha disable db before you retry');
  assert.deepEqual(BUSY.fields, {
    subjects: [{ kind: "vm", name: "db", uuid: DB }],
    commands: [{ index: 26, text: "virtx ha disable db", args: ["ha", "disable", "db"], uuid: DB }],
    complete: true,
  });
  assert.deepEqual(commandsOf(BUSY), [["virtx ha disable db", DB]]);
  const wrapped = msg`disks[${0}] is
    full`;
  assert.deepEqual([wrapped.text, wrapped.complete], ["disks[0] is full", true]);
  assert.deepEqual(msg`it says ${"anything"}`.fields, {
    subjects: [],
    commands: [],
    complete: false,
    undeclared: [{ index: 8, length: 8 }],
  });
  assert.equal(msg`${"anything"}`.fields, undefined);
});

Deno.test("a declared command gets the message's VM unless its scope says otherwise", () => {
  const message = msg`[virtx vm register <vm> --host <another host>], [any virtx vm kill], [remote virtx
    replica sync]`;
  const found = suggestionsIn(message, { kind: "vm", name: "web", uuid: WEB });
  assert.deepEqual(found.map(({ command, isRemote }) => [command, isRemote]), [
    ["virtx vm register web --host <another host>", false],
    ["virtx vm kill", false],
    ["virtx replica sync web", true],
  ]);
});

Deno.test("a value is one argument for a shell too, and never a command", async () => {
  const typed = fc.oneof(fc.string(), fc.constantFrom("a] [virtx vm delete db", "$(id) `id`", "it's", "a;b"));
  const values = await fc.sample(typed, { seed: 1, numRuns: 200 });
  const messages = values.map((value) => msg`${value}: run [virtx vm move-disk ${db} path=${value}] again`);
  for (const [at, message] of messages.entries()) {
    assert.deepEqual(suggestionsIn(message).map(({ words }) => words), [["db", `path=${values[at]}`]]);
  }
  const script = messages.map(({ commands }) => commands[0]?.text).join("\n");
  const printed = await run("sh", "-c", `virtx() { printf '%s\\n' "$#:$4"; }\n${script}\necho end`);
  assert.deepEqual(printed.trim().split("\n"), [...values.map((value) => `4:path=${value}`), "end"]);
  assert.deepEqual(commandsOf(msg`[virtx vm stop ${mention.vm("a b", DB)}]`), [[`virtx vm stop ${DB}`, DB]]);
  assert.deepEqual(msg`[virtx trash empty ${["a", "b"]}]`.commands[0]?.args, ["trash", "empty", "a", "b"]);
});

Deno.test("fields survive wrapping, joining and forwarding", async () => {
  const cause = new VirtxError("conflict", BUSY, { issues: [fieldIssue("disk", BUSY)] });
  const forwarded = await readError(problemResponse(VirtxError.wrap(cause, "Cannot start it"), "1"));
  const repeated = new VirtxError("refused", `It failed (${cause.message})`, { cause });
  const issue = messageAt(forwarded.issues[0] ?? {}, "message");
  for (const message of [forwarded.detail, repeated.detail, issue, joined(["no", BUSY], "; ")]) {
    assert.deepEqual([message.subjects, commandsOf(message)], [BUSY.subjects, commandsOf(BUSY)]);
  }
  assert.deepEqual([BUSY.truncated(30).subjects, BUSY.truncated(30).commands], [BUSY.subjects, []]);
});

Deno.test("fields survive a Worker", () => {
  const error = fromWorker(structuredClone(toFailure(new VirtxError("conflict", BUSY))));
  assert.deepEqual(errorDetail(error), BUSY);
});

Deno.test("fields survive a stored operation and a Warning header", () => {
  const operation = { id: WEB, op: "VmBoot", vm: WEB, host: HOST, started: 1, ended: 2 };
  const failed = { ...operation, ...failedBy(new VirtxError("conflict", BUSY)) };
  const read = parseLine(lineOf({ operation: failed, key: undefined, fingerprint: undefined }));
  assert.ok(read);
  assert.deepEqual(problemError(toOperationJson(read.operation).error)?.detail, BUSY);

  const { headers } = addWarning(addWarning(new Response(), msg`"${mention.host("köln")}" is slow`), BUSY);
  const warning = warningOf(headers);
  assert.equal(warning.text, `"k?ln" is slow; ${BUSY.text}`);
  assert.deepEqual(warning.subjects.map(({ name }) => name), ["köln", "db"]);
  assert.deepEqual(commandsOf(warning), commandsOf(BUSY));
  const many = joined(Array.from({ length: 99 }, (_, at) => msg`${mention.vm("a", numberedUuid(at))}`), " ");
  assert.deepEqual(warningOf(addWarning(new Response(), many).headers).subjects, [{ kind: "vm", name: "" }]);
});

Deno.test("a problem has its title and fields on other hosts and in notifications", async () => {
  const health = new Health();
  health.report("disk", { code: "disk_shared", subject: `vm:${WEB}`, reason: BUSY });
  const time = { clock: Date.now, timers: { now: () => 0 } };
  const report = new LocalProblems({ self: HOST, health, ...time }).read();
  const older = {
    code: "pool_full",
    severity: "info",
    subject: "pool:/vms",
    since: 1,
    reason: "",
    remedy: "",
  };
  const sent = JSON.stringify({ ...report, faults: [...report.faults, older] });
  const list = new ProblemList({
    self: "other",
    hosts: () => [{ uuid: HOST, name: "virt1", digest: report.digest, conditions: [] }],
    local: () => ({ ...report, faults: [] }),
    ask: () => Promise.resolve(HostProblemsSchema.parse(JSON.parse(sent))),
    vmName: () => "web",
    ...time,
  });
  await list.update(1_000);
  const problems = list.snapshot().problems.map((problem) => ClusterProblemSchema.parse(problem));
  assert.deepEqual(problems.map(({ title }) => title), ["Several VMs have the same disk", "Pool is full"]);
  assert.deepEqual(messageAt(problems[0] ?? {}, "reason"), BUSY);
});

Deno.test("parseFields takes what is malformed for undeclared", async () => {
  assert.equal(parseFields({ subjects: [{ kind: "vm" }], commands: [], complete: true }).complete, false);
  const part = fc.oneof(fc.jsonValue(), fc.array(fc.record({ index: fc.jsonValue(), args: fc.jsonValue() })));
  await fc.assert(
    fc.property(fc.record({ subjects: part, commands: part, complete: fc.jsonValue() }), (json) => {
      assert.deepEqual(suggestionsIn(new Message("no advice", parseFields(json))), []);
    }),
    { seed: 1, numRuns: 300 },
  );
});

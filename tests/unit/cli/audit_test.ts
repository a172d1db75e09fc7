// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { AuditCopies } from "../../../lib/access/audit_copies.ts";
import { AuditTrail } from "../../../lib/access/audit_trail.ts";
import { until } from "../../../scripts/lab/until.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { dependentSteps } from "../../support/dependent_steps.ts";
import { localTree } from "../../support/local_tree.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { numberedUuid } from "../../support/vm_info.ts";

const CREATE = "vm create --memory 64MiB --disk size=2MiB --name";

Deno.test("the audit log tells who deleted a VM, and what it looked like", async (t) => {
  const step = dependentSteps(t);
  await using daemon = await SecuredDaemon.start();
  using client = Deno.createHttpClient({ caCerts: [daemon.authority.certificate] });
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path };
  const virtx = async (line: string, expected = 0): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, expected, `${line}: ${stderr}`);
    return line.includes(" -o ") ? stdout.trim() : stdout + stderr;
  };
  /** The last entry of a change is written after its answer. */
  const shows = async (line: string, pattern: RegExp): Promise<string> => {
    let text = "";
    await until(line, async () => pattern.test(text = await virtx(line)) || undefined, 30_000, 200)
      .catch(() => assert.match(text, pattern));
    return text;
  };
  const status = async (token: string, method: string, path: string, body?: object): Promise<number> => {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const response = await fetch(daemon.url + path, {
      client,
      method,
      headers,
      ...body && { body: JSON.stringify(body) },
    });
    await response.body?.cancel();
    return response.status;
  };
  const ada = await daemon.createToken("ada", "admin");
  await virtx(`${CREATE} w40`);
  await virtx(`${CREATE} draft --custom owner=blue --custom db_password=hunter2`);
  const uuid = await virtx("vm get draft -o template={uuid}");

  await step("an update has old and new values, and a forced stop its real name", async () => {
    await virtx("vm update draft --name w4 --memory 128MiB");
    await shows(
      "audit --vm w4 --details",
      /update draft\n[^]*name: draft \S+ w4\n +memory: 64 MiB \S+ 128 MiB\n/,
    );
    await virtx("vm start w4");
    await virtx("vm stop w4 --force");
    await shows("audit --vm w4", /force-off +w4 +done[^]*create +draft/);
  });

  await step("a refused item of a batch has its status, and is not recorded as done", async () => {
    await virtx(`${CREATE} idle1`);
    await virtx(`${CREATE} idle2`);
    await virtx("vm start idle2");
    await virtx("vm pause idle1 idle2", 1);
    for (const [vm, status, result] of [["idle1", 422, "failed"], ["idle2", 204, "done"]]) {
      const line = `audit --vm ${vm} --operation VmPause -o json`;
      const entries = JSON.parse(await shows(line, /"status": ?\d/));
      const answered = entries.filter((entry: { result: string }) => entry.result !== "begun");
      assert.deepEqual(answered.map((entry: Record<string, unknown>) => [entry.status, entry.result]), [[
        status,
        result,
      ]]);
      assert.equal(answered[0].note === "completed", result === "done");
    }
    await virtx("vm kill idle2 --yes");
  });

  await step("a URL that is the target of a change loses its signature", async () => {
    const url = "https://127.0.0.1:9/images?signature=hunter2";
    assert.equal(await status(ada, "PUT", "/defaults/catalogue", { url }), 204);
    assert.doesNotMatch(await shows("audit --operation CatalogueSet -o json", /images/), /hunter2/);
  });

  await step("each of two concurrent updates has only its own change", async () => {
    const other = await virtx("vm get w40 -o template={uuid}");
    const { def } = await (await fetch(`${daemon.url}/vms/${other}`, {
      client,
      headers: { authorization: `Bearer ${ada}` },
    })).json();
    await Promise.all(
      ["a", "b"].map((description) =>
        status(ada, "PUT", `/vms/${other}`, { vmdef: { ...def, description } })
      ),
    );
    await shows("audit --vm w40 --details", /description: "(.)" \S+ "."[^]*description: none \S+ "\1"/);
    await status(ada, "PUT", `/vms/${other}`, { vmdef: { ...def, osdisk: { ...def.osdisk, size: 8 } } });
    await shows("audit --vm w40 --details", /size: 2 MiB \S+ 8 MiB/);
  });

  await step("it is found by its name or UUID when even the trash has forgotten it", async () => {
    const remove = async () =>
      assert.ok(await status(ada, "DELETE", `/vms/${uuid}`, { deletestorage: true }) < 300);
    await remove();
    await virtx("trash restore w4");
    await remove();
    await virtx("trash empty w4 --yes");
    for (const ref of ["w4", "draft", uuid]) {
      const text = await shows(
        `audit --vm ${ref} --details`,
        /trash-empty w4[^]*trash-restore w4[^]*create draft/,
      );
      assert.match(
        text,
        /delete w4\n +User: ada from 127.0.0.1\n(.+\n)* +Before:\n(.+\n)* +memory: 128 MiB\n(.+\n)* +disk 0: \S+, 2 MiB.*\n(.+\n)* +custom owner: "blue"/,
      );
      assert.doesNotMatch(text, /w40/);
    }
    assert.match(await virtx("operation list"), /delete +w4 [^]*force-off +w4 /);
    await virtx("audit --vm never", 4);
  });

  await step("a new VM of that name has its own history", async () => {
    await virtx("vm clone w40 w4");
    assert.doesNotMatch(await shows("audit --vm w4", /clone +w4[^]*An earlier VM had this name/), /delete/);
    await shows("audit --name w4", /clone +w4[^]*delete +w4/);
  });

  await step("secrets stay out, and operators cannot read it", async () => {
    const ci = await daemon.createToken("ci", "operator");
    for (const path of ["/audit?name=w4", "/audit/copies"]) assert.equal(await status(ci, "GET", path), 403);
    assert.equal(
      await status(ada, "POST", "/notify/targets", { name: "chat", url: "http://127.0.0.1:9/hunter2" }),
      201,
    );
    await status(ada, "POST", `/vms/${uuid}/guest/password`, { user: "root", password: "hunter2" });
    await status(ada, "POST", `/vms/${uuid}/runstate/boot`, {
      cloud_init: [{ name: "ci-userdata", value: "hunter2" }],
    });
    assert.equal(await status(ada, "PUT", `/tokens/${ci}`, { role: "viewer" }), 200);
    await shows("audit --name ci --details", /role: operator \S+ viewer/);
    const all = await virtx("audit --limit 1000 --check -o json");
    assert.ok(!all.includes("hunter2") && !all.includes(ci));
  });

  await step("a removed host answers through its copy, months later", async () => {
    const clock = (): number => Date.parse("2026-03-01T12:00Z");
    await using trail = await AuditTrail.open({ directory: daemon.root.at("retired"), clock });
    await trail.append({
      request: "r",
      who: "bob",
      operation: "VmDelete",
      vm: numberedUuid(7),
      name: "w7",
      status: 204,
    });
    await new AuditCopies(localTree(daemon.root.path)).update(trail, {
      uuid: numberedUuid(1),
      name: "retired",
    });
    for (const filter of ["--vm w7", "--host retired --check", "--until 2026-03-01"]) {
      assert.equal(
        await virtx(`audit ${filter} -o template={host},{who},{object},{copy}`),
        "retired,bob,w7,true",
      );
    }
    assert.match(await virtx("audit --until 2026-03-01T11:59"), /No entries/);
    assert.match(await virtx("audit --until 2026-02-30", 64), /must be a date/);
    assert.equal(await status(ada, "GET", "/audit?copy=../../retired"), 404);
  });
});

// SPDX-License-Identifier: GPL-2.0-or-later
/** Two daemons on libvirt's test driver. Listening on loopback only gives each of them a problem. */
import assert from "node:assert/strict";
import { Directories } from "../../../../lib/daemon/start_context.ts";
import type { ClusterProblemList } from "../../../../lib/model/api.gen.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { DaemonProcess, daemonStorage } from "../../../support/daemon_process.ts";
import { SerfProcess } from "../../../support/serf_process.ts";
import { SmtpServer } from "../../../support/smtp_server.ts";

Deno.test("a standby takes over from a killed virtxd, and repeats nothing", async () => {
  await using root = await daemonStorage();
  await using smtp = await SmtpServer.start();
  await using a = await SerfProcess.start({ name: "a", profile: "lan" });
  await using b = await SerfProcess.start({ name: "b", profile: "lan", join: a });
  await using held = new AsyncDisposableStack();
  const start = async (name: string) => {
    const { ip } = name === "a" ? a : b;
    const named = ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', name];
    const daemon = held.use(
      DaemonProcess.spawn(root, ["--serf-rpc", `${ip}:7373`, "--listen", `${ip}:8080`], named),
    );
    return { name, daemon, url: await daemon.ready() };
  };
  const hosts = await Promise.all([start("a"), start("b")]);
  const get = async (url: string) => await (await fetch(url)).json();
  const eventually = (what: string, isSo: () => boolean | Promise<boolean>) =>
    until(what, async () => await isSo() || undefined, 180_000, 1_000);
  const titles = () =>
    smtp.mails.flatMap(({ text }) => text.match(/^[A-Z]+ host_\w+: (host \w|\d hosts)/gm) ?? []);

  for (const { url } of hosts) {
    await eventually("the problems of both hosts", async () => {
      const { items }: ClusterProblemList = await get(`${url}/problems`);
      return items.flatMap(({ code }) => code.match(/^host_.*/) ?? []).join() ===
        "host_port_blocked,host_port_blocked";
    });
    assert.match(
      await (await fetch(`${url}/metrics`)).text(),
      /^virtxd_problems{code="host_port_blocked",severity="warning"} 2$/m,
    );
  }
  const added = await fetch(`${hosts[0].url}/notify/targets`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ name: "ops", url: smtp.url, to: ["ops@example.org"], ca: smtp.ca }),
  });
  assert.equal(added.status, 201, await added.text());
  const { items: [{ id }], senders: [sender] } = await get(`${hosts[1].url}/notify/targets`);
  for (const { daemon } of hosts) {
    const { host } = await daemon.line("monitoring");
    const file = new Directories(root.path).stateFile(String(host), "notifications.json");
    await eventually(
      "both ledgers",
      async () => JSON.parse(await Deno.readTextFile(file).catch(() => "{}"))[id]?.delivered.length >= 2,
    );
  }
  hosts.find(({ name }) => name === sender)?.daemon.kill("SIGKILL");
  await eventually("the standby's mail", () => titles().some((title) => title.startsWith("CRITICAL")));
  await start(sender);
  await eventually("the end", () => titles().some((title) => title.startsWith("RESOLVED")));
  assert.deepEqual(titles().sort(), [
    `CRITICAL host_unreachable: host ${sender}`,
    `RESOLVED host_unreachable: host ${sender}`,
    "WARNING host_port_blocked: 2 hosts",
  ]);
});

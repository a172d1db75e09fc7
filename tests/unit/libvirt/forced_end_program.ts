// SPDX-License-Identifier: GPL-2.0-or-later
/** Run by a test: kills the guest with this QEMU process while libvirt is slow, or prints why it cannot. */
import { ErrorCode } from "../../../lib/libvirt/bindings/constants.ts";
import { Hypervisor } from "../../../lib/libvirt/hypervisor.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { refusal } from "../../support/libvirt_connections.ts";
import { LibvirtServer, Procedure, SERVED_DOMAIN } from "../../support/libvirt_server.ts";

const [pid = ""] = Deno.args;
const say = (line: string) => void Deno.stdout.writeSync(new TextEncoder().encode(`${line}\n`));
const log = { ...silentLogger, warn: (message: string) => say(`warn: ${message}`) };
const { uuid, name } = SERVED_DOMAIN;
await using server = await LibvirtServer.start();
await Deno.mkdir(server.at("qemu"));
await Deno.writeTextFile(server.at(`qemu/${name}.pid`), pid);
server.hold(Procedure.destroyFlags);
server.failures.set(Procedure.destroyFlags, {
  code: ErrorCode.systemError,
  message: "Failed to terminate process 7 with SIGKILL",
});
await using hypervisor = await Hypervisor.open({
  uri: server.uri,
  log,
  patienceMs: 400,
  nameOf: () => 'VM "web1"',
});
const refused = refusal(hypervisor.destroy(uuid, { graceful: false, name }));
setTimeout(() => server.release(Procedure.destroyFlags), 2_000);
const { kind, message } = await refused;
say(`${kind}: ${message}`);

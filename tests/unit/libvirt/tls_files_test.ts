// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { updateTlsFiles } from "../../../lib/libvirt/migration/tls_files.ts";
import { inBackground } from "../../../lib/std/background.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { XdrWriter } from "../../support/xdr.ts";

/**
 * A socket for administration that gives these answers, one a connection's call; it hangs after the last one.
 */
function daemon(path: string, answers: readonly Uint8Array[]): Disposable & { readonly asked: string[] } {
  const listener = Deno.listen({ transport: "unix", path });
  const asked: string[] = [];
  const open = new Set<Deno.UnixConn>();
  inBackground((async () => {
    for await (const connection of listener) {
      open.add(connection);
      for (const answer of answers) {
        const call = new Uint8Array(100);
        const count = await connection.read(call).catch(() => null);
        if (count === null) break;
        asked.push(call.subarray(0, count).toHex());
        if (answer.length === 0) connection.close();
        else await connection.write(answer);
      }
    }
  })());
  return {
    asked,
    [Symbol.dispose]() {
      listener.close();
      for (const connection of open) connection[Symbol.dispose]();
    },
  };
}

function answer(status: number, body: Uint8Array = new Uint8Array()): Uint8Array {
  return new XdrWriter().int(28 + body.length).int(0x0690_0690).int(1).int(0).int(1).int(0).int(status)
    .opaque(body).bytes;
}

function servers(name: string): Uint8Array {
  return answer(0, new XdrWriter().int(2).string("admin").string(name).int(2).bytes);
}

const refusal = answer(
  1,
  new XdrWriter().int(1).int(7).optionalString("internal error: no tls service found").int(2).bytes,
);

Deno.test("libvirt is asked to read its certificates again, by the daemon that is in use", async () => {
  await using directory = await TempDir.create();
  using libvirt = daemon(directory.at("libvirt-admin-sock"), [answer(0), servers("virtproxyd"), answer(0)]);
  await updateTlsFiles(directory.path);
  assert.deepEqual(libvirt.asked, [
    "00000020" + "06900690" + "00000001" + "00000001" + "00000000".repeat(3) + "00000000",
    "00000024" + "06900690" + "00000001" + "00000004" + "00000000".repeat(3) + "00000001" + "00000000",
    "00000030" + "06900690" + "00000001" + "00000012" + "00000000".repeat(3) +
    "0000000a" + "7669727470726f787964" + "0000" + "00000000",
  ]);
});

Deno.test("why libvirt does not use new certificates is told, with what helps", async () => {
  await using directory = await TempDir.create();
  await assert.rejects(updateTlsFiles(directory.path), { kind: "unavailable", message: /No daemon/ });
  const path = directory.at("libvirt-admin-sock");
  {
    using _refuses = daemon(path, [answer(0), servers("libvirtd"), refusal]);
    await assert.rejects(updateTlsFiles(directory.path), {
      kind: "refused",
      message: /^libvirtd does not use .* does not accept TLS .*libvirtd-tls\.socket/,
    });
  }
  await Deno.remove(path).catch(() => {});
  {
    using _closes = daemon(path, [new Uint8Array()]);
    await assert.rejects(updateTlsFiles(directory.path), { kind: "unavailable", message: /closed/ });
  }
  await Deno.remove(path).catch(() => {});
  {
    using _hangs = daemon(path, [answer(0)]);
    await assert.rejects(updateTlsFiles(directory.path, 100), { kind: "timeout" });
  }
});

Deno.test("hosts that were removed lose the connections that they have, others keep theirs", async () => {
  const [gone, back, other] = [1, 2, 3].map(numberedUuid);
  const removedAt = Date.UTC(2026, 11, 21);
  const client = (id: number, connectedAt: number, transport: number) =>
    new XdrWriter().string("libvirtd").hyper(id).hyper(connectedAt / 1_000).int(transport).bytes;
  const [unix, before, later, others, silent] = [
    client(1, removedAt - 5_000, 0),
    client(2, removedAt - 5_000, 2),
    client(3, removedAt + 600_000, 2),
    client(4, removedAt - 5_000, 2),
    client(5, removedAt - 5_000, 2),
  ];
  const clients = [unix, before, later, others, silent];
  const list =
    clients.reduce((all, each) => all.opaque(each), new XdrWriter().int(clients.length)).int(5).bytes;
  const info = (host = "") => answer(0, new TextEncoder().encode(`O=virtx-1,CN=${host}`.padEnd(60)));
  await using directory = await TempDir.create();
  using libvirt = daemon(directory.at("libvirt-admin-sock"), [
    ...[answer(0), servers("libvirtd"), answer(0), answer(0, list)], // open, name, update, list
    ...[info(gone), answer(0)], // it is closed
    info(back), // it has joined again
    info(other),
    ...[refusal, answer(0)], // it has not said yet what it wants
  ]);
  await updateTlsFiles(directory.path, 60_000, new Map([[gone ?? "", removedAt], [back ?? "", removedAt]]));
  const asked = libvirt.asked.slice(4).map((call) => [parseInt(call.slice(24, 32), 16), call.slice(56, -8)]);
  const [getInfo, close] = [10, 11];
  assert.deepEqual(asked, [
    [getInfo, before?.toHex()],
    [close, before?.toHex()],
    [getInfo, later?.toHex()],
    [getInfo, others?.toHex()],
    [getInfo, silent?.toHex()],
    [close, silent?.toHex()],
  ]);
});

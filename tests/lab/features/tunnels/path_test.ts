// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { must } from "../../../../scripts/command.ts";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { TestLab } from "../../support/test_lab.ts";
import { startNamespaceGuest } from "./support/namespace_guest.ts";

const OTHER_MAC = "02:00:00:00:00:99";

Deno.test("a tunnel lasts only while its packets go to the VM", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const client = await CliHost.set(cluster, 1);
  const host = await CliHost.set(cluster, 2);
  const subnet = host.host.address.replace(/\.\d+$/, "");
  const address = `${subnet}.90`;
  await startNamespaceGuest(host, "web", "bridge=br0", address);
  await client.shows("virtx vm list", /web +running/);
  const [tap, , , , mac] = (await host.must("virsh -q domiflist $(virsh list --uuid)")).trim().split(/\s+/);
  await host.must("ip link add spare up master br0 type veth peer name spare-end; ip link set spare-end up");
  const resolveTo = (mac: string | undefined): string =>
    `ip neighbour replace ${address} lladdr ${mac} dev br0 nud reachable`;
  const learnAt = (port: string | undefined): string =>
    `bridge fdb replace ${mac} dev ${port} master dynamic`;
  const detours = {
    "the address resolves to another machine": `${resolveTo(OTHER_MAC)} && ${resolveTo(mac)}`,
    "the MAC address appears at another port": `${learnAt("spare")} && ${learnAt(tap)}`,
  };
  /** The client sends one line now, and another when the file `go` appears. */
  const open = (): Promise<string> =>
    client.must(`rm -f go; : >session
      (virtx vm port-forward web 70 --stdio < <(echo first; until [ -e go ]; do sleep 0.1; done; echo second)
        echo "exit $?") &>session </dev/null &`);
  const finish = async (): Promise<string> => {
    await client.must("touch go");
    await client.shows("cat session", /exit/);
    return await client.must("cat session");
  };

  await t.step("bulk data passes both hosts, in both directions", async () => {
    await client.must(
      "head -c 32M /dev/urandom >data && virtx vm port-forward web 70 --stdio <data | cmp - data",
    );
  });

  await t.step("a forwarded port is for its own user, unless it is for all", async () => {
    // The client ends its half at once, which must not hide whose it is.
    const ask = (port: number, uid: number) =>
      `echo ${uid} at ${port} | setpriv --reuid ${uid} busybox nc 127.0.0.1 ${port}`;
    const { stdout, stderr } = await client.sh(`
      virtx vm port-forward web 7001:70 >own & own=$!
      virtx vm port-forward web 7002:70 --all-users >all & all=$!
      until [ -s own ] && [ -s all ]; do sleep 0.1; done
      ${ask(7001, 0)}; ${ask(7001, 65_534)}; ${ask(7002, 65_534)}; kill $own $all; wait`);
    assert.equal(stdout, "0 at 7001\n65534 at 7002\n", stderr);
    assert.match(stderr, /Refused a connection from another local user/);
  });

  await t.step("thousands of changes to other machines' entries do not disturb it", async () => {
    await open();
    await client.shows("cat session", /first|exit/);
    await host.must(`for n in {1..3000}; do
        printf 'neighbour replace ${subnet}.91 lladdr 02:00:00:01:%02x:%02x dev br0\\n' $((n / 256)) $((n % 256))
      done | ip -batch -`);
    assert.equal(await finish(), "first\nsecond\nexit 0\n");
  });

  for (const [what, detour] of Object.entries(detours)) {
    await t.step(`it ends if ${what}, however briefly`, async () => {
      await open();
      await client.shows("cat session", /first|exit/);
      await host.must(detour);
      assert.match(await finish(), /^first\n.*no longer leads to VM "web"\nexit [1-9]/);
    });

    await t.step(`it is refused if ${what} during the handshake`, async () => {
      await host.must(`ip -n web address flush dev eth0; ${resolveTo(mac)}`);
      await Promise.all([
        host.must(
          `timeout 120 sh -c 'until ss -Htn state syn-sent dst ${address}:70 | grep -q .; do sleep 0.05; done'
          ${detour} && ip -n web address add ${address}/24 dev eth0`,
        ),
        open(),
      ]);
      assert.match(await finish(), /^[^\n]*is also claimed by another machine.*\nexit [1-9]/);
    });
  }

  await t.step("a bridge that has forgotten the guest learns it again", async () => {
    await host.must(`${resolveTo(mac)}; bridge fdb delete ${mac} dev ${tap} master`);
    await open();
    assert.equal(await finish(), "first\nsecond\nexit 0\n");
  });
});

Deno.test("the watch sees IPv6 neighbours, and reports its own overflow", async () => {
  const script = `${import.meta.dirname}/support/watch_in_namespace.ts`;
  const output = await must(["unshare", "--net", Deno.execPath(), "run", "--allow-all", script]);
  assert.deepEqual(JSON.parse(output), [
    [{ kind: "address", device: "br0", mac: "02:00:00:00:00:03" }],
    true,
  ]);
});

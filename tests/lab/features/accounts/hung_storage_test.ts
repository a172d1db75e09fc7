// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { enrolledAccount } from "../../support/accounts.ts";
import { FuseStorage } from "../../support/fuse_storage.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { TestLab } from "../../support/test_lab.ts";

Deno.test("a login works while /vms hangs, and its code is used up", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using storage = await FuseStorage.mount(lab.host(1));
  await using cluster = await LabCluster.start(lab);
  const daemon = cluster.daemon(1);
  const [login] = await enrolledAccount(daemon, "ada");
  {
    using _hang = storage.hang();
    const { token } = await daemon.json<{ token: string }>("POST", "/login", login);
    const curl = ["curl", "-sk", "-H", `authorization: Bearer ${token}`];
    assert.match(await lab.host(1).exec([...curl, "https://virt1:8080/whoami"]), /"ada#/);
    assert.equal(
      JSON.parse(await lab.host(1).exec([...curl, "https://virt1:8080/account"])).recovery_codes,
      9,
    );
    await assert.rejects(daemon.json("POST", "/login", login), { kind: "unauthenticated" });
  }
  await daemon.ready();
  await assert.rejects(daemon.json("POST", "/login", login), { kind: "unauthenticated" });
});

Deno.test("a recovery code works at only one of two hosts, if /vms hangs at the other", async () => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using storage = await FuseStorage.mount(lab.host(2));
  await using cluster = await LabCluster.start(lab);
  const [before, during] = await enrolledAccount(cluster.daemon(1), "ada");
  const logIn = (host: number, login: unknown) => cluster.daemon(host).json("POST", "/login", login);
  await assert.rejects(logIn(2, { ...before, passcode: "0" }), { kind: "unauthenticated" });
  await logIn(1, before);
  using _hang = storage.hang();
  await assert.rejects(logIn(2, before), { kind: "unauthenticated" });
  await logIn(2, during);
  await assert.rejects(logIn(1, during), { kind: "unauthenticated" });
});

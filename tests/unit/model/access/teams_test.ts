// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { scopePushedInto, withTeamsOf } from "../../../../lib/model/access/teams.ts";

const tag = (text: string) => ({ name: text.replace(/=.*/, ""), value: text.replace(/.*=/, "") });
const vm = (name: string, ...tags: string[]) => ({ name, custom: tags.map(tag) });

Deno.test("withTeamsOf replaces only the tags that scopes select by", () => {
  const scopes = [{ custom: tag("app=shop") }, undefined];
  const earlier = ["a=1", "team=old", "app=shop", "b=2"].map(tag);
  assert.deepEqual(
    withTeamsOf(earlier, ["a=9", "team=new"].map(tag), scopes),
    ["a=1", "team=new", "b=2"].map(tag),
  );
  assert.deepEqual(withTeamsOf([], ["a=9", "app=blog"].map(tag), scopes), [tag("app=blog")]);
  assert.deepEqual(withTeamsOf(earlier, earlier.toReversed(), scopes), earlier);
});

Deno.test("scopePushedInto protects teams, quotas and private scopes, unless the scopes are nested", () => {
  const blue = { custom: tag("team=blue") };
  const shop = { custom: tag("app=shop") };
  const limits = { vms: 1 };
  const plain = vm("a", "team=blue");
  const both = vm("a", "team=blue", "app=shop");
  for (
    const [title, isPushed, holder, own, before, after] of [
      ["a team", true, { team: "shop", scope: shop }, blue, plain, both],
      ["a new VM", true, { team: "shop", scope: shop }, blue, undefined, both],
      ["a team on other hosts", true, { team: "shop", scope: { ...shop, hosts: ["b"] } }, blue, plain, both],
      ["by a token for a host", true, { team: "shop", scope: shop }, { hosts: ["a"] }, plain, both],
      ["a token with a quota", true, { scope: { ...shop, limits } }, blue, plain, both],
      ["a private token", true, { scope: { ...shop, private: true } }, blue, plain, both],
      ["a name", true, { scope: { name: "db*", limits } }, blue, plain, vm("db1", "team=blue")],
      ["a VM that both have", false, { team: "shop", scope: shop }, blue, both, both],
      ["a token that only delegates", false, { scope: shop }, blue, plain, both],
      ["a viewer", false, { role: "viewer", scope: { ...shop, private: true } }, blue, plain, both],
      ["the user's own team", false, { team: "blue", scope: blue }, blue, undefined, plain],
      ["a wider scope", false, { scope: { name: "a*", limits } }, { name: "a-*" }, undefined, vm("a-1")],
      ["a narrower scope", false, { scope: { name: "a-*", limits } }, { name: "a*" }, undefined, vm("a-1")],
      ["by a token for all VMs", false, { team: "shop", scope: shop }, { limits }, plain, both],
    ] as const
  ) {
    const found = scopePushedInto([{ role: "operator", ...holder }], own, before, after);
    assert.equal(found !== undefined, isPushed, title);
  }
});

// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parseRule, ruleLists } from "../../../../lib/features/networks/cli/firewall_rules.ts";
import { Precedence } from "../../../../lib/features/networks/model/shadowing.ts";

Deno.test("a rule is dead only if stronger ones take all of its packets", () => {
  const deadIn = (line: string): string => {
    const rules = line.split(" ").map((text) =>
      parseRule(text[0] === ">" ? "out" : "in", text.replace(">", ""))
    );
    return new Precedence([{ name: "own", ...ruleLists(rules) }]).warnings("own").map((text) =>
      text.split(" ")[2]
    ).join();
  };
  const cases = {
    "tcp:22 icmp >udp drop:any": "tcp:22,icmp",
    "reject:tcp:25 drop:tcp": "reject:tcp:25",
    "drop:tcp:25 reject:tcp drop:tcp:25-26": "",
    "tcp:80-90,443 drop:tcp:80-85 reject:tcp:443,86-90": "tcp:80-90,443",
    "tcp:80-90 drop:tcp:80-85,87-90 drop:udp:86": "",
    "any drop:tcp drop:udp drop:icmp": "",
    "tcp@10.1.0.0/16 udp@10.0.0.0/7 drop:any@10.0.0.0/8": "tcp@10.1.0.0/16",
    "tcp udp@group:a drop:any@0.0.0.0/0": "",
    "tcp udp@group:a drop:any@0.0.0.0/0 drop:any@::/0": "tcp,udp@group:a",
    "tcp@set:a udp@set:b icmp drop:any@set:a": "tcp@set:a",
  };
  for (const [line, dead] of Object.entries(cases)) assert.equal(deadIn(line), dead, line);
});

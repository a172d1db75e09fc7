// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A provider for OpenTofu and Terraform, which start `virtx provider serve` and call it by gRPC.
 *
 * - cli/protocol/ is the plugin protocol, and cli/provider.ts answers its calls.
 * - cli/schema/ derives the resources from the JSON Schema of `virtx apply`.
 * - cli/resources/ has apply's planner compare and change one object at a time. The state has what the
 *   cluster has, in the spelling of the configuration that was last applied.
 */
import type { CliFeature } from "../../cli/extension/feature.ts";

/** @param features those whose kinds of objects become resources */
export function openTofuCli(features: () => readonly CliFeature[]): CliFeature {
  return {
    nouns: [{
      name: "provider",
      summary: "The provider for OpenTofu and Terraform",
      before: "config",
      commands: [
        {
          path: ["provider", "install"],
          safety: "harmless",
          summary: "Let tofu init and terraform init find the provider virtx/virtx",
          description:
            "Writes a small script that runs this program from the PATH, so the provider is upgraded with it. No registry is needed.",
          flags: [{
            name: "directory",
            value: "<path>",
            kind: "file",
            summary: "The plugin directory or file system mirror (default: ~/.terraform.d/plugins)",
          }],
          examples: [{ command: "virtx provider install", summary: "Install it for this user" }],
          load: () => import("./cli/install.ts"),
        },
        {
          path: ["provider", "serve"],
          summary: "Run the provider; OpenTofu and Terraform do this themselves",
          examples: [{ command: "virtx provider serve --help", summary: "Show this help" }],
          load: async () => {
            const { serve } = await import("./cli/serve.ts");
            return { run: (context) => serve(context, features()) };
          },
        },
      ],
    }],
  };
}

// Checks the declarations for ES modules.
import { type Cluster, startCluster } from "ottla";

await using cluster: Cluster = await startCluster({ nodes: 3, topics: { orders: 6 } });
// @ts-expect-error The action needs the name of an error.
await cluster.addFault({ action: "error" });

// Checks the declarations for CommonJS.
import ottla = require("ottla");

// @ts-expect-error There is no such service.
void ottla.startCluster({ services: ["zookeeper"] });

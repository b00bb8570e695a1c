export { ControlError, OttlaError, startCluster } from "./index.js";

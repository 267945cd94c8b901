using System.Globalization;
using LogCluster.LoadGenerator;
using LogCluster.LoadGenerator.Amqp;
using LogCluster.LoadGenerator.Backups;
using LogCluster.LoadGenerator.Clusters;
using LogCluster.LoadGenerator.Controllers;
using LogCluster.LoadGenerator.Cores;
using LogCluster.LoadGenerator.Exchanges;
using LogCluster.LoadGenerator.Flushes;
using LogCluster.LoadGenerator.Groups;
using LogCluster.LoadGenerator.Memory;
using LogCluster.LoadGenerator.Reports;
using LogCluster.LoadGenerator.Scale;
using LogCluster.LoadGenerator.Schemas;
using LogCluster.LoadGenerator.ShareGroups;
using LogCluster.LoadGenerator.Standbys;
using LogCluster.LoadGenerator.Tiering;
using LogCluster.LoadGenerator.Transactions;
using LogCluster.LoadGenerator.Workloads;

// usage: LogCluster.LoadGenerator SERVER [--kafka DIR] ARGUMENTS, with the arguments that bench/run lists.
if (Array.IndexOf(args, "report") is var report and > 0)
    return await ReportSuite.RunAsync(ReportOptions.Parse(args[..report], args[(report + 1)..]));
if (Array.IndexOf(args, "groups") is var groups and > 0)
    return await GroupSuite.RunAsync(args[0], args[(groups + 1)..]);
if (Array.IndexOf(args, "rebalance") is var rebalance and > 0)
    return await RebalanceSuite.RunAsync(SuiteOptions.Parse(args[..rebalance]), args[(rebalance + 1)..]);
if (Array.IndexOf(args, "queues") is var queues and > 0)
    return await QueueSuite.RunAsync(SuiteOptions.Parse(args[..queues]));
if (Array.IndexOf(args, "amqp") is var amqp and > 0)
    return await AmqpSuite.RunAsync(args[0], args[(amqp + 1)..]);
if (Array.IndexOf(args, "shapes") is var shapes and > 0)
    return await ShapeSuite.RunAsync(SuiteOptions.Parse(args[..shapes]), args[(shapes + 1)..]);
if (Array.IndexOf(args, "cores") is var cores and > 0)
    return await CoreSuite.RunAsync(args[0], args[(cores + 1)..]);
if (Array.IndexOf(args, "delays") is var delays and > 0)
    return await DelaySuite.RunAsync(args[0], args[(delays + 1)..]);
if (Array.IndexOf(args, "exchanges") is var exchanges and > 0)
    return await ExchangeSuite.RunAsync(args[0], args[(exchanges + 1)..]);
if (Array.IndexOf(args, "controllers") is var controllers and > 0)
    return await ControllerSuite.RunAsync(args[0], args[(controllers + 1)..]);
if (Array.IndexOf(args, "cluster") is var cluster and > 0)
    return await ClusterSuite.RunAsync(SuiteOptions.Parse(args[..cluster]), args[(cluster + 1)..]);
if (Array.IndexOf(args, "wide") is var wide and > 0)
    return await WideSuite.RunAsync(args[0], args[(wide + 1)..]);
if (Array.IndexOf(args, "gateway") is var gateway and > 0)
    return await GatewaySuite.RunAsync(args[(gateway + 1)..]);
if (Array.IndexOf(args, "small") is var small and > 0)
    return await SmallBatchSuite.RunAsync(SuiteOptions.Parse(args[..small]), args[(small + 1)..]);
if (Array.IndexOf(args, "requests") is var requests and > 0)
    return await RequestCostSuite.RunAsync(SuiteOptions.Parse(args[..requests]), args[(requests + 1)..]);
if (Array.IndexOf(args, "transactions") is var transactions and > 0)
    return await TransactionSuite.RunAsync(SuiteOptions.Parse(args[..transactions]), args[(transactions + 1)..]);
if (Array.IndexOf(args, "testing") is var testing and > 0)
    return await TestClusterSuite.RunAsync(SuiteOptions.Parse(args[..testing]));
if (Array.IndexOf(args, "security") is var security and > 0)
    return await SecuritySuite.RunAsync(SuiteOptions.Parse(args[..security]));
if (Array.IndexOf(args, "scale") is var scale and > 0)
    return await ScaleSuite.RunAsync(args[0], args[(scale + 1)..]);
if (Array.IndexOf(args, "memory") is var memory and > 0)
    return await MemorySuite.RunAsync(args[0], args[(memory + 1)..]);
if (Array.IndexOf(args, "cold-reads") is var coldReads and > 0)
    return await ColdReadSuite.RunAsync(args[0], args[(coldReads + 1)..]);
if (Array.IndexOf(args, "tiering") is var tiering and > 0)
    return await TieringSuite.RunAsync(args[0], args[(tiering + 1)..]);
if (Array.IndexOf(args, "backup") is var backup and > 0)
    return await BackupSuite.RunAsync(args[0], args[(backup + 1)..]);
if (Array.IndexOf(args, "standby") is var standby and > 0)
    return await StandbySuite.RunAsync(args[0], args[(standby + 1)..]);
if (args is [_, .., "schemas"])
    return await SchemaSuite.RunAsync(args[0]);
if (args is [_, HostileTenant.Name, var port, .. var attacks])
    return await new HostileTenant(int.Parse(port, CultureInfo.InvariantCulture)).RunAsync(attacks);
if (Array.IndexOf(args, "flushes") is var flushes and > 0)
    return await FlushSuite.RunAsync(SuiteOptions.Parse(args[..flushes]), args[(flushes + 1)..]);
if (Array.IndexOf(args, "workloads") is var workloads and > 0)
    return await WorkloadSuite.RunAsync(SuiteOptions.Parse(args[..workloads]), args[(workloads + 1)..]);
return await Suite.RunAsync(SuiteOptions.Parse(args));

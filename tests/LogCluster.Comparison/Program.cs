using LogCluster.Comparison;
using LogCluster.Comparison.Brokers;
using LogCluster.Comparison.Responses;
using LogCluster.Comparison.Scenarios;

// usage: LogCluster.Comparison [--cluster|--access|--access-split|--groups] SERVER KAFKA [PORT] [TRANSCRIPT]
// SERVER is the executable of our node, KAFKA the directory of the script "cluster", and TRANSCRIPT a file for Kafka's responses.
// With --cluster there are three nodes of each kind, and the calls go to followers and other brokers too.
// --access tries every API with every permission; with --access-split our controller is a node of its own.
// --groups makes only the calls of consumer groups, streams groups and quotas.
// The exit code is 1 if a difference is not accepted.
var isCluster = args[0] == "--cluster";
var isGroups = args[0] == "--groups";
var isSplit = args[0] == "--access-split";
var isAccess = isSplit || args[0] == "--access";
var properties = isAccess ? AccessCalls.Properties : AllCalls.Properties;
args = isCluster || isAccess || isGroups ? args[1..] : args;
var nodeCount = isCluster ? FollowerCalls.NodeCount : 1;

// Our nodes have the ports of Kafka's plus 10, and each controller has the port of its broker plus 1,000.
var firstPort = args.Length > 2 ? int.Parse(args[2]) : Ports.Free(1, 2, 10, 11, 12, 1_000, 1_001, 1_002, 1_010, 1_011, 1_012);
await using var kafkaRun = new KafkaRun(args[1], firstPort, nodeCount);
await using var ownRun = new LogClusterRun(args[0], firstPort + 10, nodeCount) { IsSplit = isSplit };
await Task.WhenAll(kafkaRun.StartAsync(properties), ownRun.StartAsync(properties));
using var kafka = new Peer("Kafka", kafkaRun.Port, new Normalization(kafkaRun.Port, kafkaRun.Directory, nodeCount));
using var own = new Peer("LogCluster", ownRun.Port, new Normalization(ownRun.Port, ownRun.Directory, nodeCount));
await FirstProducerIds.AwaitAsync(kafka, own);
await using var transcript = args.Length > 3 ? new StreamWriter(args[3]) : null;
var compared = await new Comparison(kafka, own, transcript).RunAsync(
    isCluster ? FollowerCalls.Make()
    : isAccess ? AccessCalls.Make()
    : isGroups ? AllCalls.MakeOfGroups()
    : AllCalls.Make()
);
Report.Print(compared, Console.Out);
if (ownRun.HasEnded)
    Console.WriteLine($"The node exited:\n{ownRun.Said}");
return ownRun.HasEnded || compared.Any(call => call.Differences.Count > 0) ? 1 : 0;

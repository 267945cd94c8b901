var builder = DistributedApplication.CreateBuilder(new DistributedApplicationOptions { Args = args, DisableDashboard = true });
var kafka = builder.AddLogCluster("kafka").WithTopic("orders", partitions: 6).WithSchemaRegistry();
var rabbit = kafka.AddAmqp("rabbit");
kafka.AddRocketMq("rocketmq");
if (builder.Configuration["OIDC_ISSUER"] is { } issuer)
    kafka.WithConsoleLogin(issuer, clientId: "logcluster");

// Your projects go here. Only the topic above has a partition 5.
var shop = builder
    .AddExecutable("shop", "sh", ".", "-c", "echo order-17 | kcat -b $ConnectionStrings__kafka -P -t orders -p 5")
    .WithReference(kafka)
    .WaitFor(kafka);
var worker = builder.AddExecutable("worker", "/usr/bin/python3", ".", "worker.py").WithReference(rabbit).WaitFor(rabbit);
var monitor = builder
    .AddExecutable("monitor", "sh", ".", "-c", "curl --fail --noproxy '*' --user guest:guest $MANAGEMENT/api/queues/%2F/jobs")
    .WithEnvironment("MANAGEMENT", kafka.GetEndpoint("management"))
    .WaitForCompletion(worker);

// A real app host ends with builder.Build().Run(). This one stops when its programs are done.
await using var app = builder.Build();
await app.StartAsync();
foreach (var name in new[] { shop, worker, monitor }.Select(program => program.Resource.Name))
{
    var ended = await app.ResourceNotifications.WaitForResourceAsync(name, update => update.Snapshot.ExitCode is not null);
    Console.WriteLine($"{name} ended with exit code {ended.Snapshot.ExitCode}");
    Environment.ExitCode = ended.Snapshot.ExitCode.Value;
    if (Environment.ExitCode != 0)
        break;
}

using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
Console.WriteLine(await http.GetStringAsync($"{kafka.GetEndpoint("console").Url}/api/session"));
Console.WriteLine(await http.GetStringAsync($"{kafka.GetEndpoint("schemas").Url}/config"));
await app.StopAsync();

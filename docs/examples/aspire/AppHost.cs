var builder = DistributedApplication.CreateBuilder(new DistributedApplicationOptions { Args = args, DisableDashboard = true });
var kafka = builder.AddLogCluster("kafka").WithTopic("orders", partitions: 6);

// Your projects go here. Only the topic above has a partition 5.
builder
    .AddExecutable("shop", "sh", ".", "-c", "echo order-17 | kcat -b $ConnectionStrings__kafka -P -t orders -p 5")
    .WithReference(kafka)
    .WaitFor(kafka);

// A real app host ends with builder.Build().Run(). This one stops when the shop is done.
await using var app = builder.Build();
await app.StartAsync();
var shop = await app.ResourceNotifications.WaitForResourceAsync("shop", update => update.Snapshot.ExitCode is not null);
await app.StopAsync();
return shop.Snapshot.ExitCode.Value;

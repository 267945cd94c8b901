using JasperFx.CodeGeneration;
using Microsoft.Data.Sqlite;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Wolverine;
using Wolverine.Kafka;
using Wolverine.RDBMS;
using Wolverine.Runtime;
using Wolverine.Sqlite;

namespace Recipes;

/// <summary>Wolverine stores a message in your transaction, and sends it at least once. The exchange drops the repeats.</summary>
internal static class Outbox
{
    public static async Task RunAsync(Cluster cluster)
    {
        await cluster.CreateTopicAsync("invoices");
        await cluster.CreateTopicAsync(
            "invoices.once",
            ("exchange.type", "fanout"),
            ("exchange.bindings", "invoices"),
            ("exchange.id.header", "id"),
            ("exchange.deduplication.window.ms", "86400000")
        );
        var folder = Directory.CreateTempSubdirectory("outbox");
        await using var database = new SqliteConnection($"Data Source={folder.FullName}/shop.db");
        await database.OpenAsync();
        await using (var create = new SqliteCommand("CREATE TABLE invoices (number INTEGER PRIMARY KEY)", database))
            await create.ExecuteNonQueryAsync();

        using var host = await new HostBuilder()
            .UseWolverine(options =>
            {
                // This binary has no handlers, so it needs no compiler at run time.
                options.CodeGeneration.TypeLoadMode = TypeLoadMode.Static;
                options.Durability.Mode = DurabilityMode.Solo;
                options.PersistMessagesWithSqlite(database.ConnectionString);
                options.UseKafka(cluster.Bootstrap);
                options.PublishMessage<InvoiceIssued>().ToKafkaTopic("invoices.once").UseDurableOutbox();
            })
            .StartAsync();
        var runtime = host.Services.GetRequiredService<IWolverineRuntime>();

        var first = await IssueAsync(1, commits: true);
        var row = (await runtime.Storage.Admin.AllOutgoingAsync()).Single();
        await first.FlushOutgoingMessagesAsync();

        // After a crash between sending a row and deleting it, Wolverine sends the row again. This line provokes that.
        await runtime.Endpoints.GetOrBuildSendingAgent(row.Destination!).EnqueueOutgoingAsync(row);
        cluster.Print("invoices.once", count: 2);

        await IssueAsync(2, commits: false);
        var third = await IssueAsync(3, commits: true);
        await third.FlushOutgoingMessagesAsync();
        cluster.Print("invoices", count: 2);

        await host.StopAsync();
        folder.Delete(recursive: true);

        async Task<MessageContext> IssueAsync(int number, bool commits)
        {
            await using var transaction = (SqliteTransaction)await database.BeginTransactionAsync();
            await using var insert = new SqliteCommand("INSERT INTO invoices VALUES ($number)", database, transaction);
            insert.Parameters.AddWithValue("$number", number);
            await insert.ExecuteNonQueryAsync();

            var outbox = new MessageContext(runtime);
            await outbox.EnlistInOutboxAsync(new DatabaseEnvelopeTransaction((IMessageDatabase)runtime.Storage, transaction));
            await outbox.PublishAsync(new InvoiceIssued(number), new DeliveryOptions { PartitionKey = "customer-1" });
            await (commits ? transaction.CommitAsync() : transaction.RollbackAsync());
            return outbox;
        }
    }
}

public sealed record InvoiceIssued(int Number);

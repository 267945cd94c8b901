using RabbitMQ.Client;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.Frameworks;

/// <summary>Runs an application with default settings, and expects its events and its failed job.</summary>
internal static class FeatureTrial
{
    public static async Task<string> OnLogClusterAsync(Framework framework)
    {
        await using var nodes = await AmqpNodes.StartAsync(3);
        using var balancer = new LoadBalancer(nodes.AmqpPorts);
        return await RunAsync(framework, balancer.Port, framework.Events);
    }

    public static async Task<string> OnRabbitAsync(Framework framework)
    {
        var executable = RabbitNode.Executable ?? throw new InvalidOperationException("rabbitmq-server is not on the PATH.");
        await using var rabbit = new RabbitNode(executable, Ports.Free(1, 2), isFrugal: true);
        await using var ready = await rabbit.ConnectAsync();
        return await RunAsync(framework, rabbit.Port, [.. framework.Events.Except(framework.NeedPlugIn)]);
    }

    private static async Task<string> RunAsync(Framework framework, int port, string[] events)
    {
        using var application = new RunningApplication(framework, "default", port);
        await application.StartAsync();
        var missing = events.Except(application.Lines);
        await Wait.UntilAsync(() => !missing.Any(), () => $"Missing: {string.Join(", ", missing)}. {application.Log()}");
        if (framework.ErrorQueue is not { } queue)
            return string.Join(", ", events);

        await using var connection = await new ConnectionFactory { HostName = "127.0.0.1", Port = port }.CreateConnectionAsync();
        await Wait.UntilAsync(() => HasPoisonAsync(connection, queue), application.Log);
        return $"{string.Join(", ", events)}, poison in {queue}";
    }

    private static async Task<bool> HasPoisonAsync(IConnection connection, string queue)
    {
        await using var channel = await connection.CreateChannelAsync();
        try
        {
            return await channel.BasicGetAsync(queue, autoAck: true) is { } message && message.Body.Span.IndexOf("poison"u8) >= 0;
        }
        catch (OperationInterruptedException e) when (e.ShutdownReason?.ReplyCode == Constants.NotFound)
        {
            // Some frameworks declare the queue at the first error.
            return false;
        }
    }
}

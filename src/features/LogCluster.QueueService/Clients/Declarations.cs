using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>Naming and validation rules shared by exchange and queue declarations.</summary>
internal static class Declarations
{
    public const string GeneratedPrefix = ResourceNames.GeneratedPrefix;

    /// <summary>Returns whether the server chose a name.</summary>
    public static bool IsGenerated(string name) => name.StartsWith(GeneratedPrefix, StringComparison.Ordinal);

    /// <summary>Returns whether a name has the prefix reserved for the server.</summary>
    public static bool IsReserved(string name) => name.StartsWith("amq.", StringComparison.Ordinal);

    public static AmqpException Reserved(string kind, string name) =>
        new(ReplyCode.AccessRefused, $"{kind} name '{name}' contains reserved prefix 'amq.*'");

    /// <summary>Removes line breaks from a name, as RabbitMQ does. Shell scripts tend to add them.</summary>
    public static string Strip(string name) => name.Replace("\n", "", StringComparison.Ordinal).Replace("\r", "", StringComparison.Ordinal);

    public static void ThrowIfRefused(this ChangeResult result)
    {
        if (result.Refusal != 0)
            throw new AmqpException((ReplyCode)result.Refusal, result.Text);
    }

    /// <summary>Waits until all nodes know an existing declaration, which another client may have made just now.</summary>
    public static Task ConfirmKnownAsync(this ClientSession session) =>
        session.ChangeAsync(new TopologyBarrier { Offset = session.Topology.SeenOffset });

    public static void RequireSame(this Destination current, string property, bool received, bool stored) =>
        current.RequireSame(property, Field.Of(property, received), Field.Of(property, stored));

    public static void RequireSame(this Destination current, string property, string received, string stored) =>
        current.RequireSame(property, Field.Of(property, received), Field.Of(property, stored));

    public static void RequireSame(this Destination current, string argument, FieldTable received) =>
        current.RequireSame(argument, received.Find(argument), current.Arguments.Find(argument));

    private static void RequireSame(this Destination current, string property, Field? received, Field? stored)
    {
        if (received?.Identity != stored?.Identity)
            throw AmqpException.Precondition(
                $"inequivalent arg '{property}' for {current}: received {Show(received)} but current is {Show(stored)}"
            );

        static string Show(Field? value) => value is null ? "none" : $"'{value}'";
    }
}

using LogCluster.Protocol.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Simulation.Amqp;

/// <summary>A declared transaction of an <see cref="Amqp10Client"/>.</summary>
internal sealed class Amqp10Transaction(Amqp10Link coordinator, TypedValue id)
{
    public Amqp10Link Coordinator => coordinator;

    /// <summary>Declares a transaction on a new coordinator link.</summary>
    public static async Task<Amqp10Transaction> DeclareAsync(Amqp10Client client) =>
        await DeclareAsync(await client.AttachAsync(Composite(Descriptor.Coordinator)));

    public static async Task<Amqp10Transaction> DeclareAsync(Amqp10Link coordinator) =>
        await CallAsync(coordinator, Composite(Descriptor.Declare)) is { Descriptor: Descriptor.Declared } declared
            ? new(coordinator, declared[0])
            : throw new InvalidDataException("The node has rejected a declare.");

    public static Task<TypedValue> CallAsync(Amqp10Link coordinator, TypedValue request) =>
        coordinator.SendAsync(Described(Descriptor.AmqpValue, request).Encoded.ToArray());

    public Task<TypedValue> SendAsync(Amqp10Link sender, string body, params TypedValue[] sections) =>
        sender.SendAsync(Message(body, sections), Composite(Descriptor.TransactionalState, id));

    public void Settle(Amqp10Link receiver, Amqp10Delivery delivery, Descriptor outcome = Descriptor.Accepted) =>
        receiver.Settle(delivery, Descriptor.TransactionalState, id, Composite(outcome));

    /// <summary>Commits or rolls back. Returns null on success, and otherwise the error condition and its description.</summary>
    public async Task<string?> DischargeAsync(bool fails = false)
    {
        var outcome = await CallAsync(coordinator, Composite(Descriptor.Discharge, id, fails));
        return outcome.Descriptor == Descriptor.Accepted ? null : $"{outcome[0][0].Text} {outcome[0][1].Text}";
    }
}

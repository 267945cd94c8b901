using System.Buffers.Binary;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp10.Wire;

/// <summary>Encodes transaction ids (section 4.5.4). The broker issues positive numbers of eight bytes.</summary>
internal static class TransactionIds
{
    /// <summary>Decodes a transaction id. Returns 0, which no transaction has, for a malformed id.</summary>
    public static long Read(TypedValue id) =>
        id is { IsBinary: true, Data.Length: sizeof(long) } ? BinaryPrimitives.ReadInt64BigEndian(id.Data.Span) : 0;

    /// <summary>Returns the transaction of a delivery state, or null if the state is not transactional.</summary>
    public static long? OfState(TypedValue state) => state.Descriptor == Descriptor.TransactionalState ? Read(state[0]) : null;

    /// <summary>Returns the provisional outcome in a transactional state.</summary>
    public static TypedValue OutcomeOf(TypedValue state) => state[1];

    public static ValueWriter TransactionId(this ValueWriter writer, long id)
    {
        Span<byte> bytes = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(bytes, id);
        return writer.Binary(bytes);
    }

    public static AmqpException Unknown() =>
        Errors.Of("amqp:transaction:unknown-id", "this connection has no open transaction with that id");
}

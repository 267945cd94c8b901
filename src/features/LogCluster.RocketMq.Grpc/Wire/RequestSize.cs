using System.Buffers;

namespace LogCluster.RocketMq.Grpc.Wire;

/// <summary>Estimates the memory of a request before it is parsed, because two bytes of protobuf can become an object.</summary>
internal static class RequestSize
{
    /// <summary>How many times larger fields other than message bodies can become.</summary>
    private const long ParsedSizeFactor = 64;

    private const int MessagesTag = (1 << 3) | LengthDelimited;
    private const int BodyTag = (4 << 3) | LengthDelimited;
    private const int LengthDelimited = 2;

    /// <summary>Returns the memory for the parsed request, and for the records that a send creates.</summary>
    public static long ParsedBytesOf(ReadOnlySequence<byte> request, bool isSend)
    {
        var bodyBytes = 0L;
        for (var messages = new SequenceReader<byte>(request); isSend && TryReadField(ref messages, out var tag, out var message); )
        {
            for (
                var fields = new SequenceReader<byte>(message);
                tag == MessagesTag && TryReadField(ref fields, out var inner, out var value);

            )
                bodyBytes += inner == BodyTag ? value.Length : 0;
        }

        return (2 * bodyBytes) + (ParsedSizeFactor * (request.Length - bodyBytes));
    }

    /// <summary>Reads a length-delimited field. Returns false at the end and at any other field, which only raises the estimate.</summary>
    private static bool TryReadField(ref SequenceReader<byte> reader, out byte tag, out ReadOnlySequence<byte> value)
    {
        value = default;
        if (!reader.TryRead(out tag) || (tag & 0x87) != LengthDelimited)
            return false;
        for (var (length, shift) = (0, 0); shift < 28 && reader.TryRead(out var next); shift += 7)
        {
            length |= (next & 0x7f) << shift;
            if (next < 0x80)
                return reader.TryReadExact(length, out value);
        }

        return false;
    }
}

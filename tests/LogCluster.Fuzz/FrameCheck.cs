using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.Fuzz;

/// <summary>Checks that any frame is decoded or refused in limited memory, and that a decoded message can be encoded again.</summary>
internal static class FrameCheck
{
    /// <summary>
    /// Managed bytes for each byte of the frame. The most expensive case is an array element with only a compact string and a tag count:
    /// two bytes become an object and an entry of a list, which may have twice the capacity it needs.
    /// </summary>
    public const int AllocatedBytesPerFrameByteMax = 64;

    /// <summary>The objects of the outermost level, which even a short frame needs.</summary>
    public const int AllocatedBytesFixedMax = 4_096;

    /// <summary>
    /// How often a frame must exceed its limit to be a finding. The counter also sees what the runtime allocates once on this thread, at a
    /// moment that no seed repeats. What the decoder allocates is the same each time.
    /// </summary>
    private const int Measurements = 3;

    /// <param name="planted">Runs as if it were a part of the decoder, so that a test can show what this check finds.</param>
    public static FrameOutcome Run(byte[] frame, Action? planted = null)
    {
        try
        {
            var outcome = Decode(frame, planted);
            for (var measured = 1; measured < Measurements && outcome.AllocatedBytes > AllocatedBytesMax(frame); measured++)
                outcome = Decode(frame, planted);
            return outcome;
        }
#pragma warning disable CA1031 // Any exception that escapes is a defect.
        catch (Exception escaped)
#pragma warning restore CA1031
        {
            return new FrameOutcome(false, 0, $"{escaped.GetType().Name} escapes: {escaped}");
        }
    }

    private static long AllocatedBytesMax(byte[] frame) => AllocatedBytesFixedMax + ((long)frame.Length * AllocatedBytesPerFrameByteMax);

    private static FrameOutcome Decode(byte[] frame, Action? planted)
    {
        var before = GC.GetAllocatedBytesForCurrentThread();
        var reader = new WireReader(frame);
        var header = RequestHeader.Read(ref reader);
        var message = reader.Failed ? null : RequestDecoder.Read((ApiKey)header.RequestApiKey, header.RequestApiVersion, ref reader);
        reader.ExpectEnd();
        planted?.Invoke();
        var allocated = GC.GetAllocatedBytesForCurrentThread() - before;
        if (allocated > AllocatedBytesMax(frame))
            return new FrameOutcome(!reader.Failed, allocated, $"{allocated} bytes allocated for {frame.Length}");
        return reader.Failed || message is null
            ? new FrameOutcome(false, allocated, null)
            : new FrameOutcome(true, allocated, RewriteFault(message, header));
    }

    /// <summary>Encoding may change the bytes once, if the frame was not in the canonical form, but not again.</summary>
    private static string? RewriteFault(IMessage message, RequestHeader header)
    {
        var first = Write(message, header);
        var reader = new WireReader(first);
        var again = RequestDecoder.Read((ApiKey)header.RequestApiKey, header.RequestApiVersion, ref reader);
        reader.ExpectEnd();
        if (reader.Failed)
            return $"the encoded message does not decode: {reader.Error}";
        return Write(again!, header).AsSpan().SequenceEqual(first) ? null : "the message is encoded differently each time";
    }

    private static byte[] Write(IMessage message, RequestHeader header)
    {
        using var writer = new WireWriter();
        message.Write(writer, header.RequestApiVersion);
        return writer.WrittenSpan.ToArray();
    }
}

/// <summary>The result of decoding a frame. <paramref name="Fault"/> describes a defect, and is null without one.</summary>
internal readonly record struct FrameOutcome(bool IsDecoded, long AllocatedBytes, string? Fault);

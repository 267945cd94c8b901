namespace LogCluster.Records;

/// <summary>The numbers of one record, and the positions of its other fields in the body (the part after the length).</summary>
internal struct RecordFields
{
    public sbyte Attributes;
    public long TimestampDelta;
    public int OffsetDelta;
    public int KeyAt;

    /// <summary>The key length in bytes; negative for a null key.</summary>
    public int KeyLength;

    public int ValueAt;
    public int ValueLength;
    public int HeadersAt;
    public int HeaderCount;

    /// <summary>Whether any length is below -1. Java reads such a length as null, but librdkafka stops consuming.</summary>
    public bool HasOddNull;

    /// <summary>Parses a whole body. Record attributes have no assigned bits, so any value is valid.</summary>
    public static RecordFault TryParse(ReadOnlySpan<byte> body, out RecordFields fields)
    {
        fields = default;
        var at = 1;
        if (
            body.IsEmpty
            || !Varint.TryRead(body, ref at, out fields.TimestampDelta)
            || !Varint.TryRead(body, ref at, out fields.OffsetDelta)
            || !TrySkipBytes(body, ref at, out fields.KeyAt, out fields.KeyLength, ref fields.HasOddNull)
            || !TrySkipBytes(body, ref at, out fields.ValueAt, out fields.ValueLength, ref fields.HasOddNull)
            || !Varint.TryRead(body, ref at, out fields.HeaderCount)
        )
        {
            return RecordFault.InvalidField;
        }

        fields.Attributes = (sbyte)body[0];
        fields.HeadersAt = at;
        if (fields.HeaderCount != 0)
        {
            var fault = SkipHeaders(body, ref at, fields.HeaderCount, ref fields.HasOddNull);
            if (fault != RecordFault.None)
                return fault;
        }

        return at == body.Length ? RecordFault.None : RecordFault.LengthMismatch;
    }

    private static RecordFault SkipHeaders(ReadOnlySpan<byte> body, ref int at, int count, ref bool hasOddNull)
    {
        if ((uint)count > (uint)(body.Length - at))
            return RecordFault.InvalidHeaderCount;
        for (var i = 0; i < count; i++)
        {
            if (!TrySkipBytes(body, ref at, out _, out var keyLength, ref hasOddNull))
                return RecordFault.InvalidField;
            if (keyLength < 0)
                return RecordFault.NullHeaderKey;
            if (!TrySkipBytes(body, ref at, out _, out _, ref hasOddNull))
                return RecordFault.InvalidField;
        }

        return RecordFault.None;
    }

    private static bool TrySkipBytes(ReadOnlySpan<byte> body, ref int at, out int start, out int length, ref bool hasOddNull)
    {
        start = 0;
        if (!Varint.TryRead(body, ref at, out length))
            return false;
        start = at;
        if (length > body.Length - at)
            return false;
        if (length > 0)
            at += length;
        else if (length < -1)
            hasOddNull = true;
        return true;
    }
}

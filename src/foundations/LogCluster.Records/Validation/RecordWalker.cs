namespace LogCluster.Records;

/// <summary>
/// Checks the structure, timestamp and key of every record of a batch. Streams through a fixed window and checks a record that exceeds the
/// window field by field, so large records need no memory.
/// </summary>
internal ref struct RecordWalker
{
    private readonly RecordBatchHeader _header;
    private readonly BatchValidationOptions _options;
    private readonly bool _checksTimestamps;
    private readonly bool _rejectsLogAppendTime;
    private readonly long _timestampMinMs;
    private readonly long _timestampMaxMs;
    private readonly int _recordBytesMax;
    private PayloadWindow _window;

    public RecordWalker(scoped in RecordBatchView batch, BatchValidationOptions options, long wallClockMs)
    {
        _header = batch.Header;
        _options = options;
        _recordBytesMax = _header.IsCompressed ? options.DecompressedRecordBytesMax : int.MaxValue;
        _checksTimestamps = options.TimestampType == TimestampType.CreateTime;
        _rejectsLogAppendTime = _header.TimestampType == TimestampType.LogAppendTime;
        _timestampMinMs =
            wallClockMs < long.MinValue + options.TimestampBeforeMaxMs ? long.MinValue : wallClockMs - options.TimestampBeforeMaxMs;
        _timestampMaxMs =
            wallClockMs > long.MaxValue - options.TimestampAfterMaxMs ? long.MaxValue : wallClockMs + options.TimestampAfterMaxMs;
        _window = new PayloadWindow(batch, options.DecompressedBytesMax, BatchValidationOptions.ContextBytesMax);
    }

    public RecordWalk Run()
    {
        // As in Kafka, the maximum is -1 when no record has a timestamp.
        var walk = new RecordWalk { MaxTimestampMs = -1, MaxTimestampOffsetDelta = _header.LastOffsetDelta };
        for (var i = CheckWholeRecords(ref walk, 0); i < _header.RecordCount; i = CheckWholeRecords(ref walk, i + 1))
        {
            walk.Fault = Next(ref walk, out var fields);
            if (walk.Fault != RecordFault.None)
                return walk;
            Check(ref walk, i, fields);
        }

        if (!_window.IsAtEnd())
            walk.Fault = _window.Fault == RecordFault.None ? RecordFault.BytesLeft : _window.Fault;
        walk.DecompressedBytes = _window.ProducedBytes;
        walk.IsPortable = _window.IsPortable;
        return walk;
    }

    /// <summary>
    /// The fast path for records that are completely in the window. Stops at any other record: <see cref="Next"/> then slides the window or
    /// finds the fault. Returns the index of the next record.
    /// </summary>
    private int CheckWholeRecords(ref RecordWalk walk, int index)
    {
        var available = _window.Available;
        var passed = 0;
        for (; index < _header.RecordCount; index++)
        {
            var at = passed;
            if (!Varint.TryRead(available, ref at, out int length) || (uint)length > (uint)Math.Min(available.Length - at, _recordBytesMax))
                break;
            if (RecordFields.TryParse(available.Slice(at, length), out var fields) != RecordFault.None)
                break;
            Check(ref walk, index, fields);
            if (_options.ComparesStarts)
                CompareStarts(ref walk, available.Slice(at, length), fields);
            passed = at + length;
        }

        _window.Consume(passed);
        return index;
    }

    private RecordFault Next(ref RecordWalk walk, out RecordFields fields)
    {
        fields = default;
        var fault = RecordLength.TryRead(ref _window, out var length);
        if (fault != RecordFault.None)
            return fault;
        if (length > _recordBytesMax)
            return RecordFault.AboveDecompressedLimit;
        if (_window.TryFill(length))
        {
            fault = RecordFields.TryParse(_window.Available[..length], out fields);
            if (fault == RecordFault.None && _options.ComparesStarts)
                CompareStarts(ref walk, _window.Available[..length], fields);
            _window.Consume(length);
            return fault;
        }

        if (_window.Fault != RecordFault.None)
            return _window.Fault;
        return length > _window.Capacity && _header.IsCompressed
            ? LargeRecord.TryCheck(ref _window, length, out fields)
            : RecordFault.EndsEarly;
    }

    private readonly void Check(ref RecordWalk walk, int index, in RecordFields fields)
    {
        var timestampMs = _rejectsLogAppendTime ? _header.MaxTimestampMs : _header.BaseTimestampMs + fields.TimestampDelta;
        if (timestampMs > walk.MaxTimestampMs)
        {
            walk.MaxTimestampMs = timestampMs;
            walk.MaxTimestampOffsetDelta = fields.OffsetDelta;
        }

        walk.HasOffsetGaps |= fields.OffsetDelta != index;
        if (fields.HasOddNull)
        {
            AddError(ref walk, index, "The length of a null key or value must be -1.");
        }
        else if (fields.KeyLength < 0 && _options.RequiresKeys)
        {
            AddError(ref walk, index, "A compacted topic does not accept a record without a key.");
        }
        else if (_checksTimestamps && timestampMs != -1)
        {
            if (timestampMs < _timestampMinMs || timestampMs > _timestampMaxMs)
            {
                walk.HasInvalidTimestamps = true;
                AddError(ref walk, index, $"Timestamp {timestampMs} is not between {_timestampMinMs} and {_timestampMaxMs}.");
            }
        }
        else if (_rejectsLogAppendTime)
        {
            walk.HasInvalidTimestamps = true;
            AddError(ref walk, index, "A producer must not set the timestamp type LogAppendTime.");
        }
    }

    private static void CompareStarts(ref RecordWalk walk, scoped ReadOnlySpan<byte> body, in RecordFields fields)
    {
        // The id in such a header wins over the first bytes.
        if (fields.HeaderCount > 0 && body[fields.HeadersAt..].IndexOf("_schema_id"u8) >= 0)
            return;
        walk.Keys.Add(body, fields.KeyAt, fields.KeyLength);
        walk.Values.Add(body, fields.ValueAt, fields.ValueLength);
    }

    private static void AddError(ref RecordWalk walk, int index, string message)
    {
        walk.Errors ??= [];
        if (walk.Errors.Count < RecordBatchValidator.RecordErrorsMax)
            walk.Errors.Add(new RecordError(index, message));
    }

    public void Dispose() => _window.Dispose();
}

/// <summary>The result of validating all records of a batch: summary values for the log, or the errors found.</summary>
internal struct RecordWalk
{
    public RecordFault Fault;

    /// <summary>Whether the offset deltas differ from 0, 1, 2, …</summary>
    public bool HasOffsetGaps;

    /// <summary>Whether every client can decompress the records as they were sent.</summary>
    public bool IsPortable;

    public SharedStart Keys;
    public SharedStart Values;

    public bool HasInvalidTimestamps;
    public List<RecordError>? Errors;
    public long MaxTimestampMs;
    public int MaxTimestampOffsetDelta;
    public long DecompressedBytes;
}

/// <summary>
/// Checks a record that exceeds the window, like <see cref="RecordFields.TryParse"/> but while its bytes pass through the window.
/// </summary>
internal static class LargeRecord
{
    /// <summary>Validates one large record and reads its numeric fields. Positions remain 0, as no buffer contains the record.</summary>
    public static RecordFault TryCheck(ref PayloadWindow window, int lengthBytes, out RecordFields fields)
    {
        fields = default;
        var left = lengthBytes;
        if (
            !TrySkipBytes(ref window, ref left, 1)
            || !TryReadVarint(ref window, ref left, out fields.TimestampDelta)
            || !TryReadVarint(ref window, ref left, out fields.OffsetDelta)
            || !TrySkipField(ref window, ref left, out fields.KeyLength)
            || !TrySkipField(ref window, ref left, out fields.ValueLength)
            || !TryReadVarint(ref window, ref left, out fields.HeaderCount)
        )
        {
            return Fault(window);
        }

        fields.HasOddNull = Math.Min(fields.KeyLength, fields.ValueLength) < -1;
        if ((uint)fields.HeaderCount > (uint)left)
            return RecordFault.InvalidHeaderCount;
        for (var i = 0; i < fields.HeaderCount; i++)
        {
            if (!TrySkipField(ref window, ref left, out var keyLength))
                return Fault(window);
            if (keyLength < 0)
                return RecordFault.NullHeaderKey;
            if (!TrySkipField(ref window, ref left, out var valueLength))
                return Fault(window);
            fields.HasOddNull |= valueLength < -1;
        }

        return left == 0 ? RecordFault.None : RecordFault.LengthMismatch;
    }

    private static RecordFault Fault(in PayloadWindow window) => window.Fault == RecordFault.None ? RecordFault.InvalidField : window.Fault;

    private static bool TrySkipField(ref PayloadWindow window, ref int left, out int length) =>
        TryReadVarint(ref window, ref left, out length) && TrySkipBytes(ref window, ref left, Math.Max(length, 0));

    private static bool TrySkipBytes(ref PayloadWindow window, ref int left, int count)
    {
        if (count > left)
            return false;
        left -= count;
        return window.TrySkip(count);
    }

    private static bool TryReadVarint(ref PayloadWindow window, ref int left, out int value)
    {
        window.TryFill(Math.Min(left, Varint.Int32SizeBytesMax));
        var at = 0;
        if (!Varint.TryRead(Bounded(window, left), ref at, out value))
            return false;
        window.Consume(at);
        left -= at;
        return true;
    }

    private static bool TryReadVarint(ref PayloadWindow window, ref int left, out long value)
    {
        window.TryFill(Math.Min(left, Varint.Int64SizeBytesMax));
        var at = 0;
        if (!Varint.TryRead(Bounded(window, left), ref at, out value))
            return false;
        window.Consume(at);
        left -= at;
        return true;
    }

    private static ReadOnlySpan<byte> Bounded(in PayloadWindow window, int left)
    {
        var available = window.Available;
        return available[..Math.Min(available.Length, left)];
    }
}

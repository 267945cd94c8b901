namespace LogCluster.Records;

/// <summary>The fault that was found in the records of a batch.</summary>
public enum RecordFault
{
    None = 0,

    /// <summary>Fewer records than the header counts.</summary>
    EndsEarly,

    /// <summary>Bytes after the last record that the header counts.</summary>
    BytesLeft,

    /// <summary>A record's length is negative or a varint of more than five bytes.</summary>
    InvalidLength,

    /// <summary>A field of a record exceeds the record, or is a malformed varint.</summary>
    InvalidField,

    /// <summary>The fields of a record are shorter than its length.</summary>
    LengthMismatch,

    /// <summary>The header count of a record is negative, or larger than its remaining bytes.</summary>
    InvalidHeaderCount,

    /// <summary>A record header without a key.</summary>
    NullHeaderKey,

    /// <summary>The codec is not assigned, or its library is missing.</summary>
    CodecUnavailable,

    /// <summary>Not a stream of the codec in the attributes, or a wrong checksum.</summary>
    CompressedDataDamaged,

    /// <summary>The compressed stream is incomplete.</summary>
    CompressedDataTruncated,

    /// <summary>More decompressed bytes than the reader's limit.</summary>
    TooLargeDecompressed,

    /// <summary>One record above the reader's limit.</summary>
    RecordTooLarge,

    /// <summary>A compressed record is larger than its topic allows.</summary>
    AboveDecompressedLimit,
}

/// <summary>Describes faults for clients and logs.</summary>
public static class RecordFaults
{
    public static string Describe(this RecordFault fault) =>
        fault switch
        {
            RecordFault.None => "The records are valid.",
            RecordFault.EndsEarly => "The batch ends before the number of records in its header.",
            RecordFault.BytesLeft => "The batch has more data than the number of records in its header.",
            RecordFault.InvalidLength => "A record's length is not valid.",
            RecordFault.InvalidField => "A field of a record is malformed or exceeds the record.",
            RecordFault.LengthMismatch => "The fields of a record do not match its length.",
            RecordFault.InvalidHeaderCount => "A record's number of headers is not valid.",
            RecordFault.NullHeaderKey => "A record header has no key.",
            RecordFault.CodecUnavailable => "The compression codec of the batch is not available.",
            RecordFault.CompressedDataDamaged => "The compressed records are damaged or have another codec than the batch.",
            RecordFault.CompressedDataTruncated => "The compressed records are incomplete.",
            RecordFault.TooLargeDecompressed => "The records are too large when decompressed.",
            RecordFault.RecordTooLarge => "A record is too large.",
            RecordFault.AboveDecompressedLimit => "A record is larger than max.decompressed.message.bytes.",
            _ => fault.ToString(),
        };
}

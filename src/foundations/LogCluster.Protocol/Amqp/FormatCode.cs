namespace LogCluster.Protocol.Amqp;

/// <summary>The encodings of the AMQP 1.0 type system (section 1.6). The high four bits determine the width.</summary>
public enum FormatCode : byte
{
    Described = 0x00,
    Null = 0x40,
    True,
    False,
    UInt0,
    ULong0,
    List0,
    Unsigned8 = 0x50,
    Signed8,
    SmallUInt,
    SmallULong,
    SmallInt,
    SmallLong,
    Boolean,
    Unsigned16 = 0x60,
    Signed16,
    Unsigned32 = 0x70,
    Signed32,
    Real32,
    Utf32,
    Decimal32,
    Unsigned64 = 0x80,
    Signed64,
    Real64,
    Timestamp,
    Decimal64,
    Decimal128 = 0x94,
    Uuid = 0x98,
    Binary8 = 0xA0,
    String8,
    Symbol8 = 0xA3,
    Binary32 = 0xB0,
    String32,
    Symbol32 = 0xB3,
    List8 = 0xC0,
    Map8,
    List32 = 0xD0,
    Map32,
    Array8 = 0xE0,
    Array32 = 0xF0,
}

/// <summary>The described types of AMQP 1.0, with their numeric descriptors. Each name matches its symbolic descriptor.</summary>
public enum Descriptor : byte
{
    None,

    /// <summary>A filter of the Apache registry. Its wire descriptor is in <see cref="ApacheFilters"/>.</summary>
    Selector,

    /// <inheritdoc cref="Selector"/>
    NoLocal,

    /// <summary>A descriptor that is not listed here.</summary>
    Unknown,
    Open = 0x10,
    Begin,
    Attach,
    Flow,
    Transfer,
    Disposition,
    Detach,
    End,
    Close,
    Error = 0x1D,
    Received = 0x23,
    Accepted,
    Rejected,
    Released,
    Modified,
    Source,
    Target,
    Coordinator = 0x30,
    Declare,
    Discharge,
    Declared,
    TransactionalState,
    SaslMechanisms = 0x40,
    SaslInit,
    SaslChallenge,
    SaslResponse,
    SaslOutcome,
    Header = 0x70,
    DeliveryAnnotations,
    MessageAnnotations,
    Properties,
    ApplicationProperties,
    Data,
    AmqpSequence,
    AmqpValue,
    Footer,
}

/// <summary>The numeric descriptors of the JMS filters in the Apache AMQP registry.</summary>
public static class ApacheFilters
{
    public const long NoLocal = 0x468C_0000_0003;
    public const long Selector = 0x468C_0000_0004;
}

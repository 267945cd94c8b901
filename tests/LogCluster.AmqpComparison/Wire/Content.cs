using System.Security.Cryptography;
using System.Text;

namespace LogCluster.AmqpComparison.Wire;

/// <summary>The payload of a message's header frame, and its body.</summary>
internal sealed record Content(byte[] Header, byte[] Body)
{
    private const int BasicClass = 60;
    private const int FirstFlag = 0x8000;
    private const int ShownBytesMax = 20;

    public static readonly (string Name, char Type)[] Properties =
    [
        ("content-type", 'z'),
        ("content-encoding", 'z'),
        ("headers", 'F'),
        ("delivery-mode", 'B'),
        ("priority", 'B'),
        ("correlation-id", 'z'),
        ("reply-to", 'z'),
        ("expiration", 'z'),
        ("message-id", 'z'),
        ("timestamp", 'T'),
        ("type", 'z'),
        ("user-id", 'z'),
        ("app-id", 'z'),
        ("cluster-id", 'z'),
    ];

    public static Content Of(byte[] body, Table properties)
    {
        var present = Properties.Index().Where(property => properties.ContainsKey(property.Item.Name)).ToList();
        byte[] header =
        [
            .. Fields.Encode('i', BasicClass << 16),
            .. Fields.Encode('l', body.Length),
            .. Fields.Encode('u', present.Sum(property => FirstFlag >> property.Index)),
            .. present.SelectMany(property => Fields.Encode(property.Item.Type, properties[property.Item.Name])),
        ];
        return new(header, body);
    }

    public static long BodySizeOf(byte[] header) => new FieldReader(header[4..]).Number('l');

    public void AddTo(Method method)
    {
        method.Content = this;
        var reader = new FieldReader(Header[12..]);
        var flags = reader.Number('u');
        method.Values["body"] =
            Body.Length <= ShownBytesMax
                ? Encoding.ASCII.GetString(Body)
                : $"{Body.Length}:{Convert.ToHexString(SHA256.HashData(Body), 0, 4)}";
        foreach (var (name, type) in Properties.Where((_, index) => (flags & (FirstFlag >> index)) != 0))
            method.Values[name] = reader.Text(type);
    }
}

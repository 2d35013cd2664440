-- Decodes the values of Kafka topics as Protobuf messages. See docs/recipes.md.

-- Each of your topics, and the full name of its message type.
local types = {
    ["proto"] = "shop.Order",
}

-- A Schema Registry serializer first writes 0, a schema id of four bytes, and the indexes of the type in its file, after their
-- number. These are zigzag varints, which take one byte up to 63. No Protobuf message starts with 0.
local function prefix_length(tvb)
    if tvb:len() < 6 or tvb(0, 1):uint() ~= 0 then
        return 0
    end
    return 6 + math.floor(tvb(5, 1):uint() / 2)
end

local protobuf = Dissector.get("protobuf")
local count = 0
for topic, message_type in pairs(types) do
    count = count + 1
    local proto = Proto("kafka_protobuf_" .. count, "Protobuf in " .. topic)
    function proto.dissector(tvb, pinfo, tree)
        local start = prefix_length(tvb)
        if start < tvb:len() then
            pinfo.private.pb_msg_type = "message," .. message_type
            protobuf:call(tvb(start):tvb(), pinfo, tree)
        end
    end
    DissectorTable.get("kraft.topic"):add(topic, proto)
end

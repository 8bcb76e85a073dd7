# A small space with one of everything. format-1.pack was made from it, and is never made again.
set -e
engram space create diary --dimension 2 --keywords --partitions 2
printf '%s\n' \
  '{"id": "tea", "content": "Green tea from Uji", "embedding": [1, 0], "labels": ["Drink"], "properties": {"cups": 2, "shop": {"city": "Kyoto"}}}' \
  '{"id": "pot", "content": "A cast-iron pot for tea", "embedding": [0.8, 0.6], "labels": ["Thing"], "confidence": 0.5}' \
  '{"id": "cup", "content": "A small cup", "embedding": [0, 1], "labels": ["Thing"]}' \
  '{"id": "{ann}tea", "content": "Ann likes black tea", "embedding": [1, 0.1]}' \
  '{"id": "{ann}milk", "content": "Milk goes into tea last", "embedding": [0.1, 1]}' >memories.jsonl
printf '%s\n' \
  '{"from": "tea", "to": "pot", "relation": "IN", "weight": 0.7, "properties": {"minutes": 3}}' \
  '{"from": "pot", "to": "cup", "relation": "FILLS", "weight": 0.9}' \
  '{"from": "pot", "to": "pot", "relation": "WARMS", "weight": 0.2}' \
  '{"from": "pot", "to": "lid", "relation": "HAS", "weight": 1}' \
  '{"from": "cup", "to": "{ann}tea", "relation": "HOLDS", "weight": 0}' \
  '{"from": "{ann}tea", "to": "{ann}milk", "relation": "WITH", "weight": 0.4}' >edges.jsonl
engram import diary --memories memories.jsonl --edges edges.jsonl
printf '%s\n' \
  '{"id": "1", "time": "2023-05-08", "speaker": "Bob", "text": "Did you adopt a pet?"}' \
  '{"id": "2", "time": "2023-05-08", "speaker": "Ann", "text": "Yes, a tortoise named Bruno."}' >chat.jsonl
engram add diary --messages chat.jsonl
echo "I live in Lisbon with Bruno" | engram add diary --id lisbon --valid-from 2020
echo "I live in Oslo" | engram add diary --id oslo --valid-from 2024-03 --supersedes lisbon
